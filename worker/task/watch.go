package task

import (
	"context"
	"sync"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// mainExitGracePeriod is how long the main container may take to complete after a sidecar has exited. A job may stop
// its sidecars just before its main container exits. A restarted daemon may also observe the two exits in either order.
const mainExitGracePeriod = time.Second

// watcher monitors the containers of a task. Its goroutines only wait and run checks; the
// controller's goroutine acts on the results.
type watcher struct {
	*Controller
	of     *clusterpb.Task
	events chan func()
	wg     sync.WaitGroup
}

// watch starts the containers in order and monitors them. It returns when the task exits or fails, is
// requested to stop, or has been paused or unpaused.
func (c *Controller) watch(ctx context.Context, t *clusterpb.Task) {
	w := &watcher{Controller: c, of: t, events: make(chan func())}
	w.refreeze(ctx)
	if r := w.run(ctx); r != nil {
		r.done <- w.setPaused(ctx, r.paused)
	}
}

// run returns once all checks have stopped. If a pause request interrupted the watch, run returns that request.
func (w *watcher) run(ctx context.Context) *pauseRequest {
	c, t := w.Controller, w.of
	defer w.wg.Wait()
	watching, cancel := cancelOnClose(ctx, c.unwanted)
	defer cancel()
	follow := func(i int) {
		if s := pod.StatusAt(c.Snapshot().Status, i); s.GetState() != pod.Waiting && !pod.Ended(s) && c.cause == nil {
			c.processes[i].follow(ctx) // outlives the watch, because stop also waits for the exit
			w.observe(watching, i)
		}
	}
	for i := range c.processes {
		follow(i)
	}
	for c.cause == nil && watching.Err() == nil && !c.stopping() {
		if i, ok := nextToStart(t.GetSpec(), c.Snapshot().Status); ok {
			w.launch(watching, i)
			follow(i)
			continue
		}
		select {
		case <-watching.Done():
		case handle := <-w.events:
			handle()
		case r := <-c.pauses:
			return &r
		}
	}
	return nil
}

// post runs handle on the controller's goroutine.
func (w *watcher) post(ctx context.Context, handle func()) {
	if ctx.Err() != nil {
		return // a canceled operation has no result
	}
	select {
	case w.events <- handle:
	case <-ctx.Done():
	}
}

// launch starts container i.
func (w *watcher) launch(ctx context.Context, i int) {
	switch edit, err := w.start(ctx, w.of, i); {
	case err == nil:
		w.report(lifecycle.Starting, edit)
	case ctx.Err() == nil && !w.stopping():
		w.conclude(i, err, nil)
	}
}

// observe waits for container i to exit and runs its checks.
func (w *watcher) observe(ctx context.Context, i int) {
	w.wg.Go(func() {
		select {
		case <-w.processes[i].done:
			w.post(ctx, func() { w.handleExit(ctx, i) })
		case <-ctx.Done():
		}
	})
	if pod.At(w.of.GetSpec(), i).GetRole() != pod.Init && !w.Snapshot().Status.GetPaused() {
		startUp(ctx, w, i)
	}
}

// handleExit handles the exit of container i's process.
func (w *watcher) handleExit(ctx context.Context, i int) {
	if hasCompleted(w, i) {
		if i > 0 {
			w.update(func(s *clusterpb.TaskStatus) { recordExit(statusOf(s, i), pod.Exited, w.processes[i].cause) })
		}
		// The main container's exit ends the task, so it is recorded last.
		if !hasCompleted(w, 0) || hasConcurrentWork(w.of.GetSpec(), w.Snapshot().Status) {
			return
		}
		i = 0
	}
	if main := w.processes[0]; i > 0 && pod.MainStatus(w.Snapshot().Status).GetState() != pod.Waiting {
		w.leave()
		if !isWork(w.of.GetSpec(), i) && main.waitFor(ctx, mainExitGracePeriod) && succeeded(main.cause) {
			i = 0
		} else if ctx.Err() != nil {
			return
		}
	}
	exitErr := w.processes[i].cause
	edit := func(s *clusterpb.TaskStatus) { recordExit(statusOf(s, i), pod.Exited, exitErr) }
	if cause := exitCause(w.of.GetSpec(), i, exitErr); cause != nil {
		w.conclude(i, cause, edit)
	} else {
		w.update(edit)
	}
}

// hasCompleted reports whether container i is required to complete (see isWork) and has exited with status 0.
func hasCompleted(w *watcher, i int) bool {
	return isWork(w.of.GetSpec(), i) && w.processes[i].gone() && succeeded(w.processes[i].cause)
}

// conclude ends the watch because container i has exited or failed. edit may be nil. A pod takes time to
// stop, so the cause is saved and reported first. A single-container task skips that write.
func (w *watcher) conclude(i int, cause error, edit func(*clusterpb.TaskStatus)) {
	w.cause = cause
	write := w.amend
	if pod.Several(w.of.GetSpec()) {
		write = w.update
	}
	write(func(s *clusterpb.TaskStatus) {
		if edit != nil {
			edit(s)
		}
		statusOf(s, i).Err = cause.Error()
	})
}

// update reports a change to container statuses, together with the resulting task status.
func (w *watcher) update(edit func(*clusterpb.TaskStatus)) {
	w.report(w.observed(), func(s *clusterpb.TaskStatus) {
		edit(s)
		summarize(w.of.GetSpec(), s)
	})
}
