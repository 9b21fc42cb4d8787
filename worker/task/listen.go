package task

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor"
)

const (
	// listenPoll is the initial polling interval of a starting task. It backs off up to maxListenPoll.
	listenPoll    = 10 * time.Millisecond
	maxListenPoll = 250 * time.Millisecond
	// listenReportDelay is how long a task waits for a listener before it reports that. Short waits are normal.
	listenReportDelay = time.Second
	// recheckPoll is the initial polling interval of a running task, short enough to notice a closed port within a
	// rollout's monitor period. It backs off up to maxRecheckPoll, or up to silentPoll while a port has no listener.
	recheckPoll    = 500 * time.Millisecond
	maxRecheckPoll = 20 * time.Second
	silentPoll     = 5 * time.Second
)

// listenerWatch follows the TCP listeners of a task's main container.
type listenerWatch struct {
	*watcher
	// checked is set if a health or readiness check decides when the container is ready.
	checked bool
	exposed []uint32
}

// portScan is the result of one look at a task's listeners.
type portScan struct {
	expectedPorts
	// silent are the expected ports without a listener. After an error, these are all of them.
	silent []uint32
	// missing are the silent ports that keep a starting task from being ready.
	missing []uint32
	err     error
}

func (s portScan) open() []uint32 { return withoutPorts(s.all(), s.silent) }

// watchListeners runs until ctx is done. Unless the main container is running already, it first waits until the
// container may get connections, and then calls listens on the controller's goroutine.
func (w *watcher) watchListeners(ctx context.Context, checked bool, listens func(result startScan)) {
	l := listenerWatch{watcher: w, checked: checked}
	if prober, ok := w.cfg.Executor.(executor.Prober); ok && !checked && hasDNSName(w.of) && len(publishedTargets(w.of)) == 0 {
		exposed, _ := prober.Exposed(ctx, w.id) // on error, do not wait
		l.exposed = sortedPorts(convertPorts[uint32](exposed))
	}
	if pod.MainStatus(w.Snapshot().Status).GetState() != pod.Running {
		result := l.awaitListeners(ctx)
		w.post(ctx, func() { listens(result) })
	}
	l.recheck(ctx)
}

func (l listenerWatch) scan(ctx context.Context) (s portScan) {
	s.published = publishedTargets(l.of)
	if l.cfg.Targets != nil {
		s.routed = sortedPorts(convertPorts[uint32](l.cfg.Targets(l.of)))
	}
	if len(s.all()) == 0 {
		s.exposed = l.exposed
	}
	if len(s.all()) == 0 {
		return s
	}
	silent := sortedPorts(s.all(), l.of.GetListenedPorts())
	found, err := l.cfg.Mesh.Silent(ctx, l.id, convertPorts[uint16](silent))
	if s.err = err; err == nil {
		silent = convertPorts[uint32](found)
	}
	s.silent = commonPorts(silent, s.all())
	if l.observed() < lifecycle.Running { // restarts in place must not wait for each other after an outage
		s.missing = s.blocking(l.of, silent)
	}
	return s
}

// startScan is the scan that ended a container's wait for its listeners.
type startScan struct {
	portScan
	checked bool
}

// awaitListeners waits until the container listens, because earlier connections would be refused. It waits without limit
// for the ports on which an earlier task listened. Without a check, it also waits for a limited time for other ports.
func (l listenerWatch) awaitListeners(ctx context.Context) startScan {
	start, delays := time.Now(), wait.Exact(listenPoll, maxListenPoll)
	var reported []uint32
	for {
		s := l.scan(ctx)
		if len(s.missing) == 0 && (l.checked || s.isSatisfied(s.silent) || time.Since(start) >= s.timeout()) {
			return startScan{s, l.checked}
		}
		if time.Since(start) >= listenReportDelay && !slices.Equal(s.missing, reported) {
			reported = s.missing
			l.post(ctx, func() { l.update(func(status *clusterpb.TaskStatus) { statusOf(status, 0).SilentPorts = s.missing }) })
		}
		if !wait.Sleep(ctx, delays.Next()) {
			return startScan{s, l.checked}
		}
	}
}

// record stores the scan in the status of the main container.
func (s startScan) record(c *clusterpb.ContainerStatus) {
	c.ListenedPorts, c.SilentPorts = s.listened(c), nil
	if s.checked || s.err != nil {
		return
	}
	c.Listening = len(s.all()) > 0 && s.isSatisfied(s.silent)
	c.SilentPorts = s.reportedSilent(c.GetListenedPorts())
}

// remark returns a message for the user if the wait for published or routed ports timed out.
func (s startScan) remark() string {
	switch {
	case s.checked, len(s.all()) == 0, len(s.exposed) > 0, s.isSatisfied(s.silent):
		return ""
	case s.err != nil:
		return fmt.Sprintf("cannot determine whether it is listening: %v", s.err)
	}
	return fmt.Sprintf("nothing in it listens on %s after %s; it receives connections anyway", listening.Format(s.silent), listenTimeout)
}

// listened returns the expected ports on which the container listens or has listened.
func (s portScan) listened(c *clusterpb.ContainerStatus) []uint32 {
	return sortedPorts(commonPorts(c.GetListenedPorts(), s.all()), s.open())
}

// reportedSilent returns the silent ports that managers need. An image's port counts only if it was open before.
func (s portScan) reportedSilent(listened []uint32) []uint32 {
	if len(s.exposed) > 0 {
		return commonPorts(s.silent, listened)
	}
	return s.silent
}

// recheck keeps the ports in the main container's status current, until ctx is done.
func (l listenerWatch) recheck(ctx context.Context) {
	delays := wait.Exact(recheckPoll, maxRecheckPoll)
	limit := silentPoll
	for wait.Sleep(ctx, min(delays.Next(), limit)) {
		if l.observed() < lifecycle.Running {
			delays = wait.Exact(recheckPoll, maxRecheckPoll) // the monitor period has not begun
			continue
		}
		s, known := l.scan(ctx), pod.MainStatus(l.Snapshot().Status)
		// Confirm a closed port, because some servers reopen their socket when they reload.
		if len(commonPorts(s.silent, withoutPorts(known.GetListenedPorts(), known.GetSilentPorts()))) > 0 && wait.Sleep(ctx, recheckPoll) {
			s = l.scan(ctx)
		}
		limit = maxRecheckPoll
		if s.err != nil {
			continue
		}
		if len(s.reportedSilent(known.GetListenedPorts())) > 0 {
			limit = silentPoll
		}
		l.post(ctx, func() { l.recordPorts(s) })
	}
}

// recordPorts reports a scan of a running task, if it differs from the last one.
func (w *watcher) recordPorts(s portScan) {
	c := pod.MainStatus(w.Snapshot().Status)
	listened := s.listened(c)
	silent := s.reportedSilent(listened)
	if w.processes[0].gone() || slices.Equal(listened, c.GetListenedPorts()) && slices.Equal(silent, c.GetSilentPorts()) {
		return
	}
	w.update(func(status *clusterpb.TaskStatus) {
		statusOf(status, 0).ListenedPorts, statusOf(status, 0).SilentPorts = listened, silent
		if len(silent) == 0 && !status.GetUnready() {
			status.Message = "" // the remark of a start that timed out
		}
	})
}
