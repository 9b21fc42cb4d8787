package task

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/volume/freeze"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/executor"
	"github.com/muster/muster/worker/health"
)

// startUp runs the post-start hook and the startup check of container i, and then starts its other checks. The status
// records only that the container counts as running, not that the hook has run. If the daemon restarts before the
// container counts as running, it therefore repeats the hook. As in Kubernetes, a hook runs at least once.
func (w *watcher) startUp(ctx context.Context, i int) {
	c := pod.At(w.of.GetSpec(), i)
	if c.GetPostStart() == nil && c.GetStartup() == nil || pod.StatusAt(w.Snapshot().Status, i).GetState() == pod.Running {
		w.startChecks(ctx, i)
		return
	}
	w.wg.Go(func() {
		if err := runHook(ctx, w.cfg.Executor, w.of, i, c.GetPostStart()); err != nil {
			cause := containerError{reason: "post-start hook: " + text.Clean(err.Error(), briefOutput)}
			w.post(ctx, func() {
				if !w.processes[i].gone() { // if the process has exited, report the exit instead
					w.countEvent(clusterpb.ContainerEvent_KIND_POST_START_FAILED, i, cause.reason)
					w.handleFailure(ctx, i, cause)
				}
			})
			return
		}
		w.post(ctx, func() { w.processes[i].hookDone = true })
		if w.awaitStartup(ctx, i) {
			w.post(ctx, func() {
				w.amend(func(s *clusterpb.TaskStatus) { setHealth(s, i, nil) })
				w.startChecks(ctx, i)
			})
		}
	})
}

func (w *watcher) isInHook(i int) bool {
	return pod.At(w.of.GetSpec(), i).GetPostStart() != nil && !w.processes[i].hookDone
}

// awaitStartup repeats the startup check of container i, and reports whether it has passed. Its failures are handled
// like failures of the liveness check: they appear in the same status field, and can fail the task.
func (w *watcher) awaitStartup(ctx context.Context, i int) (passed bool) {
	c := pod.At(w.of.GetSpec(), i)
	check := spec.Startup(c)
	if check == nil {
		return true
	}
	checking, stop := context.WithCancel(ctx)
	defer stop()
	start := pod.StatusAt(w.Snapshot().Status, i).GetStartedAt().AsTime()
	if c.GetPostStart() != nil { // the hook's duration counts toward the initial delay, but must not use up the retries
		start = start.Add(max(0, time.Since(start)-check.GetInitialDelay().AsDuration()))
	}
	tracker := newLivenessTracker(w.of, w.Snapshot().Status, i, check, start)
	newChecker(w.cfg.Executor, w.of, i, check).Run(checking, tracker, func(tr *health.Tracker) {
		outcome := tr.Status()
		if passed = outcome.GetState() == passing; passed {
			stop()
			return
		}
		w.post(ctx, func() { w.handleLiveness(ctx, i, startupProbe, outcome) })
	})
	return passed
}

// preStop runs the pre-stop hook of container i, and returns the time that remains between the stop signal and the kill.
// A failure of the hook does not affect the stop.
func (c *Controller) preStop(ctx context.Context, t *clusterpb.Task, i int) (grace time.Duration) {
	container, p := pod.At(t.GetSpec(), i), c.processes[i]
	grace = gracePeriod(t, i)
	if container.GetPreStop() == nil || grace == 0 || p.gone() || pod.StatusAt(c.Snapshot().Status, i).GetState() == pod.Waiting {
		return grace
	}
	deadline, frozen := time.Now().Add(grace), freeze.Stopwatch(freezesOf(p.exec), p.id)
	alive, stop := cancelOnClose(ctx, p.done)
	defer stop()
	inTime, release := cancelOnClose(alive, c.overdue)
	defer release()
	limited, cancel := freeze.WithTimeout(inTime, freezesOf(p.exec), p.id, grace)
	defer cancel()
	if err := runHook(limited, c.cfg.Executor, t, i, container.GetPreStop()); err != nil && alive.Err() == nil {
		c.log.Warn("pre-stop hook failed", "container", pod.ContainerName(container), "err", text.Clean(err.Error(), briefOutput))
	}
	return max(time.Until(deadline)+frozen(), spec.GraceAfterHook)
}

// runHook runs a hook of container i. The hook may be nil.
func runHook(ctx context.Context, run executor.Executor, t *clusterpb.Task, i int, h *clusterpb.Hook) error {
	if h.GetAction() != nil {
		return newChecker(run, t, i, h.GetAction()).RunHook(ctx)
	}
	for n, command := range h.GetCommands() {
		if err := runCommand(ctx, run, pod.ContainerID(t.GetId(), pod.At(t.GetSpec(), i).GetName()), command); err != nil {
			return fmt.Errorf("command %d: %w", n+1, err)
		}
	}
	wait.Sleep(ctx, h.GetSleep().AsDuration())
	return context.Cause(ctx)
}

// runCommand runs one command of a hook in a container. It waits for the runtime if that is unavailable.
func runCommand(ctx context.Context, run executor.Executor, id string, command *clusterpb.HookCommand) error {
	runner, ok := run.(executor.HookRunner)
	if !ok {
		return errNoExec
	}
	return retryUnavailable(ctx, forever, func(ctx context.Context) error {
		status, output, err := runner.RunHook(ctx, id, command)
		switch output = strings.Join(strings.Fields(output), " "); {
		case err != nil || status == 0:
			return err
		case output == "":
			return fmt.Errorf("exit status %d", status)
		}
		return fmt.Errorf("exit status %d: %s", status, output)
	})
}
