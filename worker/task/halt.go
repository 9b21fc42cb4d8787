package task

import (
	"cmp"
	"context"
	"sync"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/protocopy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// haltSignal returns a channel that is closed once the task must halt. It returns nil if the managers stop the task at a
// host shutdown.
func (c *Controller) haltSignal() <-chan struct{} {
	now := c.Snapshot()
	t := protocopy.Shallow(now.Task)
	t.Status = now.Status
	if !kubepod.SurvivesShutdown(t) || !c.cfg.canRestart() {
		return nil
	}
	return c.cfg.HostStopping
}

func (c *Controller) mustHalt() bool {
	select {
	case <-c.haltSignal():
		return true
	default:
		return false
	}
}

// halt stops the containers for a host shutdown, but does not end the task. It records no exit, so the next daemon
// continues as after a power failure. If the host does not reboot after all, the stop reason keeps an exit with status 0
// from counting as a success.
func (c *Controller) halt(ctx context.Context, t *clusterpb.Task) {
	c.setLeaving(true)
	c.thawToStop(ctx)
	c.report(c.observed(), func(s *clusterpb.TaskStatus) {
		for _, own := range s.GetContainers() {
			if hasProcess(own) {
				own.StopReason = cmp.Or(own.GetStopReason(), kubepod.NodeStopping)
			}
		}
		s.Paused = false
		summarize(t.GetSpec(), s)
	})
	if isReachable(c.cfg, t) && c.observed() == lifecycle.Running {
		c.processes[0].waitFor(ctx, pausePropagationDelay+pacingDelay(c.cfg))
		c.awaitIdle(ctx, t, spec.DrainTimeout(pod.Main(t.GetSpec())))
	}
	for _, group := range stopOrder(t.GetSpec()) {
		var wg sync.WaitGroup
		for _, i := range group {
			if hasProcess(pod.StatusAt(c.Snapshot().Status, i)) {
				wg.Go(func() { c.stopProcess(ctx, t, i) })
			}
		}
		wg.Wait()
	}
	c.mu.Lock()
	c.halted = true
	c.mu.Unlock()
	c.await(ctx, c.unwanted)
}
