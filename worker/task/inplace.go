package task

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/task/restartdelay"
	"github.com/muster/muster/internal/volume/writer"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// leaderPoll is how often a restart that needs a leader checks for one.
const leaderPoll = time.Second

// canRestart reports whether this node restarts containers in place at all.
func (cfg Config) canRestart() bool { return cfg.Restarter != nil && cfg.RestartsEnabled() }

// needsLeader returns the reason why container i must not restart without a leader, or "". If the managers have replaced
// the task on another node, a restart could repeat the replacement's work, or add a writer.
func needsLeader(cfg Config, t *clusterpb.Task, i int) string {
	if isJob(t) && !isNativeSidecar(t.GetSpec(), i) {
		return "no job restarts until this node reaches a leader"
	}
	return writerRefusal(cfg, t, false)
}

// writerRefusal returns the reason why a task's storage prevents a restart now, or "".
func writerRefusal(cfg Config, t *clusterpb.Task, leader bool) string {
	global := t.GetSlotNodeId() != ""
	start := writer.Start{Global: global, Now: time.Now(), Leader: leader, SharedStorage: !global && cfg.SharesStorage(t)}
	if cfg.Copies != nil {
		start.Writes = cfg.Copies(t)
	}
	return writer.Check(start).Reason
}

// restartsHere reports whether a restart that the policy allows is up to this node instead of the managers.
func (w *watcher) restartsHere(ctx context.Context, i int) bool {
	switch {
	case !w.cfg.canRestart():
		return false
	case pod.RestartsInPlace(w.of.GetSpec()):
		return true
	case w.observed() < lifecycle.Starting:
		return false
	}
	w.setLeaving(true)
	if w.cfg.ReachesLeader(ctx, w.id) || ctx.Err() != nil {
		return false
	}
	reason := needsLeader(w.cfg, w.of, i)
	if reason != "" {
		w.log.Warn("leaving a restart to the managers", "reason", reason)
	}
	return reason == ""
}

// scheduleRestart reports whether container i will be restarted in place. If so, it records the exit with edit.
func (w *watcher) scheduleRestart(ctx context.Context, i int, cause error, edit func(*clusterpb.TaskStatus)) bool {
	exitedAt := time.Now()
	r, ok := planRestart(w.of, w.Snapshot().Status, i, cause, exitedAt)
	if !ok || !w.restartsHere(ctx, i) {
		return false
	}
	w.log.Info("restarting a container in place", "container", w.processes[i].id, "in", r.delay, "reason", r.reason)
	w.processes[i].join()
	w.processes[i] = newProcess(w.cfg.Executor, w.processes[i].id, w.processes[i].maxMessage)
	w.update(func(s *clusterpb.TaskStatus) {
		edit(s)
		statusOf(s, i).FinishedAt = timestamppb.New(exitedAt)
		r.record(s, i)
	})
	w.setLeaving(false)
	return true
}

// awaitRestart waits until container i may start again. If "resumed" is set, the assignment may predate this daemon, so
// the managers first get a chance to withdraw it.
func (w *watcher) awaitRestart(ctx context.Context, i int, resumed bool) {
	own := pod.StatusAt(w.Snapshot().Status, i)
	limit := restartdelay.Of(w.of.GetSpec().GetRestart(), own.GetAttempt()) // in case the clock was set back
	if wait.Sleep(ctx, min(time.Until(own.GetRestartAt().AsTime()), limit)) {
		w.awaitLeader(ctx, i, resumed)
	}
}

// awaitLeader waits for a leader if container i needs one. Otherwise it checks once if "resumed" is set.
func (w *watcher) awaitLeader(ctx context.Context, i int, resumed bool) {
	reason := needsLeader(w.cfg, w.of, i)
	if reason == "" && !resumed {
		return
	}
	// A recovered leader may have no record of a failover.
	allowed := func() bool { return w.cfg.ReachesLeader(ctx, w.id) && writerRefusal(w.cfg, w.of, true) == "" }
	if allowed() {
		return
	}
	if reason = cmp.Or(writerRefusal(w.cfg, w.of, true), reason); reason == "" || ctx.Err() != nil {
		return
	}
	w.log.Warn("delaying a restart", "reason", reason)
	w.amend(func(s *clusterpb.TaskStatus) { s.Message = reason })
	for wait.Sleep(ctx, leaderPoll) {
		if allowed() {
			return
		}
	}
}

// stopFailed stops the process p of container i, whose check or hook has failed.
func (w *watcher) stopFailed(ctx context.Context, i int, p *process) {
	if isReachable(w.cfg, w.of) && w.observed() == lifecycle.Running {
		w.awaitIdle(ctx, w.of, min(unhealthyDrainTimeout, spec.DrainTimeout(pod.Main(w.of.GetSpec()))))
	}
	grace := w.preStop(ctx, w.of, i)
	w.retryUntilDone(ctx, "stop", func(ctx context.Context) error { return p.terminate(ctx, pod.Narrow(w.of, i), grace, w.overdue) })
}

// resetContainer discards the previous process and writable layer of container i, once for each restart. A saved start
// time marks the reset as done. A daemon that finds the mark therefore adopts the new process instead of killing it.
func (c *Controller) resetContainer(ctx context.Context, i int) error {
	if own := pod.StatusAt(c.Snapshot().Status, i); !pod.AwaitsRestart(own) || own.GetStartedAt() != nil {
		return nil
	}
	if err := c.cfg.Restarter.Reset(ctx, c.processes[i].id); err != nil {
		return err
	}
	c.amend(func(s *clusterpb.TaskStatus) { statusOf(s, i).StartedAt = timestamppb.Now() })
	c.save()
	return nil
}

// recoverFromReboot makes the task start over or fail, if the node has rebooted.
func (w *watcher) recoverFromReboot(ctx context.Context) {
	if !w.hasRebooted(ctx) {
		return
	}
	status := w.Snapshot().Status
	edit, ok := planReboot(w.of, status, time.Now())
	if !ok || !w.restartsHere(ctx, 0) {
		i := max(0, slices.IndexFunc(status.GetContainers(), hasProcess))
		w.conclude(i, attributeError(w.of.GetSpec(), i, errRebooted), exitEdit(i, errRebooted))
		return
	}
	w.setDetached(true)
	w.update(edit)
	w.setLeaving(false)
	w.free(ctx, "reset", w.cfg.Restarter.Reset)
	w.awaitLeader(ctx, 0, true) // init containers must also wait for the managers
}

// hasRebooted reports whether the node has rebooted since an earlier daemon started the task.
func (c *Controller) hasRebooted(ctx context.Context) (rebooted bool) {
	if c.prepared || !c.cfg.canRestart() {
		return false
	}
	var ids []string
	for _, p := range c.processes {
		ids = append(ids, p.id)
	}
	c.retryUntilDone(ctx, "look for processes", func(ctx context.Context) (err error) {
		rebooted, err = c.cfg.Restarter.Rebooted(ctx, ids)
		return err
	})
	return rebooted
}
