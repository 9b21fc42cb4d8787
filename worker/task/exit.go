package task

import (
	"context"
	"slices"
	"time"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// mainExitGracePeriod is how long the main container may take to complete after a sidecar has exited. A job may stop
// its sidecars just before its main container exits. A restarted daemon may also observe the two exits in either order.
const mainExitGracePeriod = time.Second

// handleExit handles the exit of container i's process.
func (w *watcher) handleExit(ctx context.Context, i int) {
	of, cause := w.of.GetSpec(), w.processes[i].cause
	if reason := pod.StatusAt(w.Snapshot().Status, i).GetStopReason(); reason != "" {
		cause = containerError{reason: reason}
	}
	edit := exitEdit(i, w.processes[i].cause)
	if w.survives(ctx, i, cause, edit) {
		return
	}
	if isWork(of, i) && succeeded(cause) {
		w.concludeWork(edit)
		return
	}
	if main := w.processes[0]; pod.At(of, i).GetRole() == pod.Sidecar && pod.MainStatus(w.Snapshot().Status).GetState() != pod.Waiting {
		w.setLeaving(true)
		if !isWork(of, i) && main.waitFor(ctx, mainExitGracePeriod) && succeeded(main.cause) {
			i, cause, edit = 0, main.cause, exitEdit(0, main.cause)
		} else if ctx.Err() != nil {
			return
		}
	}
	if cause := exitCause(of, i, cause); cause != nil {
		w.conclude(i, cause, edit)
	} else {
		w.update(edit)
	}
}

// exitEdit returns the edit that records the exit of container i.
func exitEdit(i int, exit error) func(*clusterpb.TaskStatus) {
	return func(s *clusterpb.TaskStatus) { recordExit(statusOf(s, i), pod.Exited, exit) }
}

// survives reports whether the task continues after container i has exited or failed to start. If so, it records the
// exit with edit. If ctx is done, the exit is left to the task's stop or to the next daemon.
func (w *watcher) survives(ctx context.Context, i int, cause error, edit func(*clusterpb.TaskStatus)) bool {
	if w.scheduleRestart(ctx, i, cause, edit) || ctx.Err() != nil {
		return true
	}
	if !w.othersRunOn(i, cause) {
		return false
	}
	w.update(func(s *clusterpb.TaskStatus) {
		edit(s)
		statusOf(s, i).Readiness = nil
		statusOf(s, i).StopReason = text.Clean(cause.Error(), briefOutput)
	})
	return true
}

// othersRunOn reports whether other containers finish their work after container i has ended for good. After a failure,
// they do so only in a Kubernetes pod with restartPolicy Never.
func (w *watcher) othersRunOn(i int, cause error) bool {
	of := w.of.GetSpec()
	return isWork(of, i) && hasOtherWork(of, w.Snapshot().Status, i) &&
		(succeeded(cause) || pod.IsKubernetes(of) && neverRestarts(w.of) && w.cfg.canRestart())
}

// survivesFailedStart is survives for a container that could not be started.
func (w *watcher) survivesFailedStart(ctx context.Context, i int, err error) bool {
	return w.survives(ctx, i, unattributed(w.of.GetSpec(), i, err), func(s *clusterpb.TaskStatus) {
		own := statusOf(s, i)
		countRestart(own)
		own.StartedAt = nil
		recordExit(own, pod.Exited, err)
		clearError(s)
	})
}

// handleFailure handles a failed check or hook of container i, whose process is still running.
func (w *watcher) handleFailure(ctx context.Context, i int, cause error) {
	_, allowed := planRestart(w.of, w.Snapshot().Status, i, cause, time.Now())
	if allowed && w.restartsHere(ctx, i) || w.othersRunOn(i, cause) {
		w.update(func(s *clusterpb.TaskStatus) { statusOf(s, i).StopReason = text.Clean(cause.Error(), briefOutput) })
		return
	}
	w.conclude(i, attributeError(w.of.GetSpec(), i, cause), nil)
}

// hasCompleted reports whether container i is required to complete (see isWork) and has exited with status 0.
func (w *watcher) hasCompleted(i int) bool {
	return isWork(w.of.GetSpec(), i) && w.processes[i].gone() && succeeded(w.processes[i].cause)
}

// concludeWork ends the watch because the last required container has completed. The task fails if an earlier one did.
func (w *watcher) concludeWork(edit func(*clusterpb.TaskStatus)) {
	all := w.Snapshot().Status.GetContainers()
	i := slices.IndexFunc(all, func(c *clusterpb.ContainerStatus) bool { return pod.Ended(c) && c.GetStopReason() != "" })
	if i < 0 {
		w.conclude(0, exitError{}, edit)
		return
	}
	w.conclude(i, attributeError(w.of.GetSpec(), i, containerError{reason: all[i].GetStopReason()}), edit)
}

// conclude ends the watch because container i has exited or failed. edit may be nil. A pod takes time to
// stop, so the cause is saved and reported first. A single-container task skips that report.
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
	if edit == nil { // the next daemon must not mistake the result of the stop for a completion
		w.save()
	}
}
