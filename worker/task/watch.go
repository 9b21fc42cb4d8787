package task

import (
	"context"
	"sync"
	"time"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// phase determines which goroutines monitor a container.
type phase int

const (
	// idle: the container is waiting for its turn to start, or has ended for good.
	idle phase = iota
	// delayed: the container is waiting for the end of a backoff.
	delayed
	// live: the container has a process.
	live
	// condemned: the container has a process that must stop.
	condemned
)

// monitor is the set of goroutines for one phase of one process.
type monitor struct {
	phase   phase
	process *process
	cancel  context.CancelFunc
}

// watcher monitors the containers of a task. Its goroutines only wait and run checks; the
// controller's goroutine acts on the results.
type watcher struct {
	*Controller
	of       *clusterpb.Task
	events   chan func()
	monitors map[int]monitor // by container
	wg       sync.WaitGroup
}

// watch starts the containers in order and monitors them. It returns when the task exits or fails, is
// requested to stop, must halt, or has been paused or unpaused.
func (c *Controller) watch(ctx context.Context, t *clusterpb.Task) {
	w := &watcher{Controller: c, of: t, events: make(chan func()), monitors: make(map[int]monitor)}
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
	w.recoverFromReboot(watching)
	for i, p := range c.processes { // an exit ends the queries below, to which the runtime may never respond
		if w.phaseOf(i) == live {
			p.follow(ctx)
		}
	}
	w.refreeze(ctx)
	applied := w.followImages(watching, t.GetSpec())
	for {
		for i := range c.processes {
			w.updateMonitor(ctx, watching, i)
		}
		if c.cause != nil || watching.Err() != nil || c.stopping() || c.mustHalt() {
			return nil
		}
		if i, ok := nextToStart(t.GetSpec(), c.Snapshot().Status, func(i int) bool { return w.phaseOf(i) == delayed }, w.isInHook); ok {
			w.launch(watching, i)
			continue
		}
		select {
		case <-watching.Done():
		case <-c.haltSignal():
		case handle := <-w.events:
			handle()
		case <-c.ordered:
			applied = w.followImages(watching, applied)
		case r := <-c.pauses:
			return &r
		}
	}
}

func (w *watcher) phaseOf(i int) phase {
	switch s, p := pod.StatusAt(w.Snapshot().Status, i), w.processes[i]; {
	case hasProcess(s) && s.GetStopReason() != "":
		return condemned
	case hasProcess(s):
		return live
	case !p.due && (pod.AwaitsRestart(s) || p.failedPreparations > 0):
		return delayed
	}
	return idle
}

// updateMonitor replaces the goroutines of container i if its phase or process has changed. They end with the context
// "watching". The wait for the exit ends only with ctx, because the task's stop also needs it.
func (w *watcher) updateMonitor(ctx, watching context.Context, i int) {
	old, now, p := w.monitors[i], w.phaseOf(i), w.processes[i]
	if w.cause != nil || old.phase == now && old.process == p {
		return
	}
	if old.cancel != nil {
		old.cancel()
	}
	during, cancel := context.WithCancel(watching)
	w.monitors[i] = monitor{now, p, cancel}
	switch now {
	case idle:
	case delayed:
		resumed, retryAt := !w.prepared, p.retryAt
		w.wg.Go(func() {
			wait.Sleep(during, time.Until(retryAt))
			w.awaitRestart(during, i, resumed)
			w.post(during, func() { p.due = true })
		})
	case live:
		p.follow(ctx)
		w.wg.Go(func() { w.awaitExit(during, i, p) })
		if pod.At(w.of.GetSpec(), i).GetRole() != pod.Init && !w.Snapshot().Status.GetPaused() {
			w.startUp(during, i)
		}
	case condemned:
		p.follow(ctx)
		w.wg.Go(func() {
			w.stopFailed(during, i, p)
			w.awaitExit(during, i, p)
		})
	}
}

// post runs handle on the controller's goroutine, unless ctx is done by then. A canceled operation has no result.
func (w *watcher) post(ctx context.Context, handle func()) {
	unlessCanceled := func() {
		if ctx.Err() == nil {
			handle()
		}
	}
	select {
	case w.events <- unlessCanceled:
	case <-ctx.Done():
	}
}

// launch starts container i.
func (w *watcher) launch(ctx context.Context, i int) {
	t, observed := w.order() // the files of the assignment may have changed since the watch began
	edit, err := w.start(ctx, t, i)
	switch {
	case err == nil:
		w.report(observed, edit)
	case ctx.Err() != nil || w.stopping():
	case w.retriesLater(i, err):
	case !w.survivesFailedStart(ctx, i, err):
		w.conclude(i, err, nil)
	}
}

// awaitExit handles the exit of p, which is the process of container i.
func (w *watcher) awaitExit(ctx context.Context, i int, p *process) {
	select {
	case <-p.done:
		w.post(ctx, func() { w.handleExit(ctx, i) })
	case <-ctx.Done():
	}
}

// update reports a change to container statuses, together with the resulting task status.
func (w *watcher) update(edit func(*clusterpb.TaskStatus)) {
	w.report(max(w.observed(), lifecycle.Starting), func(s *clusterpb.TaskStatus) {
		edit(s)
		summarize(w.of.GetSpec(), s)
	})
}
