package task

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/dispatch/clustersize"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

const (
	// freezeTimeout limits how long freezing or thawing all containers of a task may take.
	freezeTimeout = 20 * time.Second
	// pausePropagationDelay is the time allowed for a task's paused status to reach other nodes.
	pausePropagationDelay = time.Second
	// pauseDrainTimeout limits how long established connections may continue after pausePropagationDelay.
	pauseDrainTimeout = 2 * time.Second
)

// pauseRequest is a request to the controller's goroutine to pause or unpause its task.
type pauseRequest struct {
	paused bool
	done   chan<- error
}

// SetPaused freezes or thaws a controller's task. It returns FailedPrecondition if the task is not
// running or is stopping.
func SetPaused(ctx context.Context, c *Controller, paused bool) error {
	now := c.Snapshot()
	reject := func(state string) error {
		return fmt.Errorf("task %s is %s: only a running one can be paused or unpaused: %w", pod.ShortName(now.Task), state, errdefs.ErrFailedPrecondition)
	}
	if state := now.Status.GetState(); state != lifecycle.Running {
		return reject(lifecycle.Name(state))
	}
	done := make(chan error, 1)
	select {
	case c.pauses <- pauseRequest{paused, done}:
		return <-done
	case <-c.unwanted:
	case <-time.After(freezeTimeout): // the task has failed, but managers have not noticed yet
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return reject("stopping")
}

// setPaused freezes or thaws the task. It must be called while no check is running. The status is marked paused before
// freezing and cleared only after thawing. A restarted daemon therefore never health-checks a frozen process, and can
// always see from the status that a process may need thawing.
func (w *watcher) setPaused(ctx context.Context, paused bool) error {
	if !paused {
		err := w.eachRunning(ctx, w.cfg.Freezer.Thaw)
		if err == nil {
			w.update(func(s *clusterpb.TaskStatus) { s.Paused = false })
		}
		return err
	}
	served := w.Snapshot().Serving
	w.update(func(s *clusterpb.TaskStatus) { s.Paused = true })
	if served && isReachable(w.cfg, w.of) {
		w.processes[0].waitFor(ctx, pausePropagationDelay+pacingDelay(w.cfg))
		w.awaitIdle(ctx, w.of, min(pauseDrainTimeout, spec.DrainTimeout(pod.Main(w.of.GetSpec()))))
	}
	if err := w.eachRunning(ctx, w.cfg.Freezer.Freeze); err != nil {
		_ = w.setPaused(ctx, false) // if this fails too, the task stays paused
		return fmt.Errorf("freeze task %s: %w", pod.ShortName(w.of), err)
	}
	return nil
}

// pacingDelay returns the extra time that a change needs to reach all nodes of a large cluster. The leader updates such
// a cluster in rounds. A change may need two rounds: it waits for the current round to finish, and is sent in the next
// round.
func pacingDelay(cfg Config) time.Duration {
	if cfg.Nodes == nil {
		return 0
	}
	return 2 * clustersize.UpdateWindow(cfg.Nodes())
}

// refreeze completes a pause that the previous daemon may have left unfinished.
func (w *watcher) refreeze(ctx context.Context) {
	if !w.Snapshot().Status.GetPaused() {
		return
	}
	if err := w.eachRunning(ctx, w.cfg.Freezer.Freeze); err != nil && ctx.Err() == nil {
		w.log.Warn("cannot freeze a paused task: it may still be running", "err", err)
	}
}

// thawToStop thaws a paused task so that it can handle its connections and its stop signal.
func (c *Controller) thawToStop(ctx context.Context) {
	if !c.Snapshot().Status.GetPaused() {
		return
	}
	err := retryUnavailable(ctx, forever, func(ctx context.Context) error { return c.eachRunning(ctx, c.cfg.Freezer.Thaw) })
	if err != nil && ctx.Err() == nil {
		c.log.Warn("cannot thaw a paused task: it will be killed", "err", err)
	}
}

// eachRunning calls f for all containers that have a process, and returns the first error.
func (c *Controller) eachRunning(ctx context.Context, f func(ctx context.Context, id string) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, freezeTimeout)
	defer cancel()
	for i, p := range c.processes {
		if hasProcess(pod.StatusAt(c.Snapshot().Status, i)) {
			err = cmp.Or(err, f(ctx, p.id))
		}
	}
	return err
}
