package worker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/internal/volume/movekind"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/volume"
)

const (
	// evacuationPeriod is how often the remaining tasks are counted.
	evacuationPeriod = 100 * time.Millisecond
	// managerTimeout is how long an evacuation waits for a session. It is long enough for an election. It expires if
	// the entire cluster is shutting down, because then no manager responds.
	managerTimeout = 15 * time.Second
	// failoverGrace is the leader's time to start a planned failover, and afterwards to start its tasks.
	failoverGrace = 3 * time.Second
)

// Evacuate notifies managers that the host is shutting down. It waits until the managers have moved or stopped the
// node's tasks, and the pods that stay have halted. It returns an error if ctx is done first, or if for managerTimeout
// no manager is reachable and no task is stopping. The node keeps reporting the shutdown for the rest of this run.
func (w *Worker) Evacuate(ctx context.Context) error {
	w.describer.announceShutdown()
	tick := time.NewTicker(evacuationPeriod)
	defer tick.Stop()
	start := time.Now()
	for progress := start; ; {
		left, stopping := w.tasks.running()
		switch {
		case left == 0:
			err := w.awaitFailovers(ctx)
			w.AwaitDNS(ctx, start)
			return err
		case stopping > 0 || w.hasSession():
			progress = time.Now()
		case time.Since(progress) > managerTimeout:
			return fmt.Errorf("%d tasks are still running on this node: no manager was reachable for %s", left, managerTimeout)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%d tasks are still running on this node: %w", left, context.Cause(ctx))
		}
	}
}

// awaitFailovers keeps the node up while its volumes move to their standbys, which need a last round from it.
func (w *Worker) awaitFailovers(ctx context.Context) error {
	hasStandby := func(v *clusterpb.Volume) bool { return v.GetStandby().GetSource() == w.cfg.NodeID }
	isLeaving := func(v *clusterpb.Volume) bool { return hasStandby(v) && volume.FailingOver(v) }
	exists := func(matches func(*clusterpb.Volume) bool) bool {
		return slices.ContainsFunc(w.currentDesired().settings.GetVolumes(), matches)
	}
	hasLeft := func(v *clusterpb.Volume) bool {
		return movekind.RulesOf(v.GetMove()).Planned() && v.GetMove().GetSource() == w.cfg.NodeID
	}
	if !exists(hasStandby) && !exists(hasLeft) {
		return nil
	}
	for last := time.Now(); time.Since(last) < failoverGrace; {
		if !wait.Sleep(ctx, evacuationPeriod) {
			return fmt.Errorf("a volume has not moved to its standby: %w", context.Cause(ctx))
		}
		if exists(isLeaving) {
			last = time.Now()
		}
	}
	return nil
}

// AwaitDNS waits until cached address records of routes no longer name this node, which the leader has been removing
// from them since start. It does not wait if the node is alone or has no session.
func (w *Worker) AwaitDNS(ctx context.Context, start time.Time) {
	desired := w.currentDesired()
	for len(desired.peerList()) > 0 && time.Since(start) < desired.settings.GetDnsLinger().AsDuration() && w.hasSession() {
		if !wait.Sleep(ctx, evacuationPeriod) {
			return
		}
	}
}

// IsWithdrawn reports whether the leader keeps visitors away from this node. isKnown is false without a session.
func (w *Worker) IsWithdrawn() (isWithdrawn, isKnown bool) {
	return slices.Contains(w.currentDesired().settings.GetWithdrawnNodes(), w.cfg.NodeID), w.hasSession()
}

func (w *Worker) hasSession() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case <-w.sessionEnded:
		return false
	default:
		return w.sessionEnded != nil
	}
}

// running returns the number of tasks that have a process or are about to start one, and how many of those tasks are
// being stopped.
func (t *tasks) running() (n, stopping int) {
	for _, s := range t.snapshots() {
		if st := s.Status.GetState(); st >= lifecycle.Starting && !lifecycle.Ended(st) && !s.Halted {
			n++
			if s.Stopping {
				stopping++
			}
		}
	}
	return n, stopping
}
