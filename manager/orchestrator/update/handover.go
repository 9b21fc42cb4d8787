package update

import (
	"slices"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/manager/internal/takeover"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
)

// shutDown returns the changes that stop outdated tasks.
func shutDown(tasks []*clusterpb.Task) (changes []*raftpb.Change) {
	for _, t := range tasks {
		changes = append(changes, slot.Desire(t, lifecycle.Shutdown, kubepod.OutOfDate))
	}
	return changes
}

// stopReplacedTasks stops a slot's outdated tasks once the slot's up-to-date task can take over. The outdated tasks
// keep running if the up-to-date task is an unpromoted canary.
func (p *planner) stopReplacedTasks() {
	for _, s := range p.slots {
		t := p.upToDateTask(s)
		if t == nil || t.GetCanary() && p.inCanaryPhase() {
			continue
		}
		if old := p.outdated(s); len(old) > 0 && p.succeeds(s, t, old) {
			p.changes = append(p.changes, shutDown(old)...)
		}
	}
}

// succeeds reports whether the old tasks of a slot may stop in favor of t.
func (p *planner) succeeds(s slot.Slot, t *clusterpb.Task, old []*clusterpb.Task) bool {
	switch {
	case p.strands(s, t) != "":
		return false
	case slices.ContainsFunc(old, func(o *clusterpb.Task) bool { return slot.StandsBy(t, o) }):
		// Stop-first. A rollout that failures have paused gives up no further serving task.
		return !pacing.IsHalted(p.status) && t.GetStatus().GetState() == lifecycle.Ready && slot.Lost(t, p.nodes.Node) == ""
	case !p.works(t), p.pausedByTraffic(), slot.Lost(t, p.nodes.Node) != "" && p.hasFallback(s):
		return false
	}
	return p.replacesUnreachablePods(t, old) || p.canTakeOver(s, t)
}

// strands returns why clients could not reach t as well as they reach an old task of the slot, or "".
func (p *planner) strands(s slot.Slot, t *clusterpb.Task) string {
	for _, old := range p.outdated(s) {
		if reason := p.paths().Strands(p.svc, old, t.GetNodeId()); reason != "" {
			return reason
		}
	}
	return ""
}

// replacesUnreachablePods reports whether t has never crashed, and the old pods are all on down nodes. Such pods are no
// fallback during the monitor period.
func (p *planner) replacesUnreachablePods(t *clusterpb.Task, old []*clusterpb.Task) bool {
	return pod.IsKubernetes(t.GetSpec()) && t.GetCrashedAt() == nil && len(withoutLost(old, p.nodes.Node)) == 0
}

// canTakeOver reports whether the slot is released, or its serving task has passed the monitor period. The previous
// task keeps running until then. If the new task fails earlier, the slot is therefore not empty, and a rollback
// does not need to start a task.
func (p *planner) canTakeOver(s slot.Slot, t *clusterpb.Task) bool {
	e := rollout.Progress(p.status, s.Number)
	if _, released := p.pace.ReleasedAt(e); released && !e.GetFailed() {
		return true
	}
	if end := p.monitorEnd(p.monitoredSince(e, t)); end.After(p.now) {
		p.wake(end)
		return false
	}
	return t.GetStatus().GetHealth().GetState() != clusterpb.HealthStatus_STATE_UNHEALTHY
}

// taskToKeep returns the outdated task that keeps running while its replacement is prepared or starts, or nil.
func (p *planner) taskToKeep(s slot.Slot) *clusterpb.Task {
	old := p.outdated(s)
	kept, isPod := mostProven(withoutLost(old, p.nodes.Node)), pod.IsKubernetes(p.svc.GetSpec().GetTask())
	switch {
	case pacing.IsRecreated(p.svc):
		return nil
	case isPod && !p.overlaps():
		return nil // a strategy without a surge allows no additional pod
	case kept == nil && (isPod || takeover.IsStateless(p.svc, mostProven(old))):
		return mostProven(old) // its down node may return before the new task works
	}
	return kept
}

// mostProven returns the task to keep while its replacement starts, or nil. A slot can have two running tasks if a rollout
// was superseded. The result is the task that has served for the longest time, or else the oldest unready task, which may
// recover long before the new task serves. A newer task that has crashed never displaces an older one, because it may
// only be between two crashes. The tasks must be ordered newest first.
func mostProven(tasks []*clusterpb.Task) (found *clusterpb.Task) {
	for _, t := range slices.Backward(tasks) {
		switch {
		case found == nil && (lifecycle.Serving(t) || lifecycle.Unready(t)):
			found = t
		case !lifecycle.Serving(t) || t.GetCrashedAt() != nil:
		case !lifecycle.Serving(found) || runningSince(t).Before(runningSince(found)):
			found = t
		}
	}
	return found
}
