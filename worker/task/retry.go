package task

import (
	"context"
	"time"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// The delay between the attempts to prepare a container doubles from minPrepareDelay to maxPrepareDelay.
const minPrepareDelay, maxPrepareDelay = time.Second, 5 * time.Minute

// retriesPreparation reports whether a task may stay on this node after a container could not be prepared.
func retriesPreparation(cfg Config, t *clusterpb.Task) bool {
	return pod.IsKubernetes(t.GetSpec()) && cfg.canRestart()
}

// prepareWithRetry prepares a task that has not started. A Kubernetes pod retries a failed pull. It retries other
// errors only if it would otherwise fail without having run, because a replacement may succeed on another node.
func (c *Controller) prepareWithRetry(ctx context.Context) error {
	ctx, cancel := cancelOnClose(ctx, c.unwanted)
	defer cancel()
	for attempt := uint32(1); ; attempt++ {
		t, _ := c.order()
		err := c.prepare(ctx, t)
		if err == nil || ctx.Err() != nil || !retriesPreparation(c.cfg, t) || !isPullFailure(err) && !neverRestarts(t) {
			return err
		}
		select {
		case <-time.After(c.reportRetry(err, attempt)):
		case <-c.ordered: // the assignment may have a new image source or login
		case <-ctx.Done():
			return err
		}
	}
}

// postponePulls leaves failed pulls to the start of their containers, so that the other containers of a Kubernetes pod
// run in the meantime. If no container could start, it returns the error of the first one instead.
func (c *Controller) postponePulls(t *clusterpb.Task, failed map[int]error) error {
	first := pod.StartOrder(t.GetSpec())[0]
	hasInitContainers := first != 0
	if err := failed[first]; err != nil && (hasInitContainers || len(failed) == len(c.processes)) {
		return err
	}
	for i := range failed {
		c.processes[i].failedPreparations++
	}
	return nil
}

// retriesLater reports whether err is a failure to prepare container i that is retried. If so, it sets the delay.
func (w *watcher) retriesLater(i int, err error) bool {
	if isStartError(err) || !retriesPreparation(w.cfg, w.of) {
		return false
	}
	p := w.processes[i]
	p.failedPreparations++
	p.due = false
	p.retryAt = time.Now().Add(w.reportRetry(err, p.failedPreparations))
	return true
}

// reportRetry reports a failed attempt to prepare a container, and returns the delay until the next one.
func (c *Controller) reportRetry(err error, attempt uint32) time.Duration {
	c.report(c.observed(), func(s *clusterpb.TaskStatus) {
		s.Message = ""
		setError(s, err)
	})
	return max(wait.Delay(minPrepareDelay, maxPrepareDelay, attempt), throttleDelay(err))
}
