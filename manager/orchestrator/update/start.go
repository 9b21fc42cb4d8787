package update

import (
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/kubepod"
	"github.com/muster/muster/manager/orchestrator/restart"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// startSlots starts updating additional slots, as many as the parallelism allows.
func (p *planner) startSlots() {
	waiting := p.waiting()
	if len(waiting) > 0 && p.unmet != "" {
		// Start no slot while a dependency is unmet. For example, the new spec may need a migration that has not
		// completed.
		p.status.Blocked = p.unmet
		return
	}
	available := p.slotsToStart(len(waiting))
	for _, s := range waiting[:min(available, len(waiting))] {
		p.status.Progress = append(p.status.GetProgress(), &clusterpb.SlotUpdate{Slot: s.Number, NodeId: s.Node, StartedAt: timestamppb.New(p.now)})
		p.changes = append(p.changes, p.replace(s)...)
	}
	rollout.Sort(p.status)
}

// slotsToStart returns how many slots may be started now. All canaries start together. Outside the canary phase, the
// result is the parallelism minus the number of slots that are not released or still in their update delay.
func (p *planner) slotsToStart(waiting int) int {
	switch {
	case p.inCanaryPhase() && p.blueGreen():
		return waiting // includes slots added by scaling
	case p.inCanaryPhase():
		return max(0, int(p.cfg.GetCanary())-len(p.status.GetProgress()))
	}
	limit := int(spec.Parallelism(p.cfg))
	if limit == 0 {
		return waiting
	}
	for _, e := range p.status.GetProgress() {
		releasedAt, released := p.pace.ReleasedAt(e)
		if !released {
			limit--
			continue
		}
		if end := releasedAt.Add(p.cfg.GetDelay().AsDuration()); end.After(p.now) && !rollout.IsDeferred(e) {
			if waiting > 0 {
				p.wake(end)
			}
			limit--
		}
	}
	return max(0, limit)
}

// replace gives a slot a task of the new spec, in the requested update order if that is possible.
func (p *planner) replace(s slot.Slot) []*raftpb.Change {
	old := p.outdated(s)
	if p.upToDateTask(s) != nil {
		return nil // the slot already has an up-to-date task
	}
	next := slot.Current(p.svc)
	kept := mostProven(withoutLost(old, p.nodes.Node))
	if kept == nil && pod.IsKubernetes(p.svc.GetSpec().GetTask()) {
		kept = mostProven(old) // a pod waits for its down node, which may return before the new pod works
	}
	t := next.Successor(p.id(), s, s.Newest(), p.now)
	t.DesiredReason = priorObstacle(p.svc, s, p.nodes.Node)
	if p.inCanaryPhase() || kept != nil && p.startFirst() {
		t.Canary = p.inCanaryPhase()
		return append(shutDown(without(old, kept)), state.CreateTask(t))
	}
	if last := s.LastToStop(p.nodes.Node); last != nil {
		t.Predecessor = last.GetId()
		slot.HoldBack(t)
	}
	return append(shutDown(old), state.CreateTask(t))
}

// startFirst reports whether a new task may run alongside the old one. Two tasks that bind the same host port must
// never run side by side.
func (p *planner) startFirst() bool {
	return p.cfg.GetOrder() == clusterpb.UpdateConfig_ORDER_START_FIRST && !slot.HostPorts(p.svc.GetPorts())
}

// shutDown returns the changes that stop outdated tasks.
func shutDown(tasks []*clusterpb.Task) (changes []*raftpb.Change) {
	for _, t := range tasks {
		changes = append(changes, slot.Desire(t, lifecycle.Shutdown, kubepod.OutOfDate))
	}
	return changes
}

// stopStaleCanaries stops the canaries of a rollout that was rolled back or superseded by another spec.
func (p *planner) stopStaleCanaries() {
	for _, s := range p.slots {
		for _, t := range s.Wanted() {
			if t.GetCanary() && t.GetSpecVersion() != p.svc.GetSpecVersion() {
				p.changes = append(p.changes, slot.Desire(t, lifecycle.Shutdown, "its rollout is over"))
			}
		}
	}
}

// stopReplacedTasks stops a slot's outdated tasks once the slot's up-to-date task can take over. The outdated tasks
// keep running if the up-to-date task is an unpromoted canary.
func (p *planner) stopReplacedTasks() {
	for _, s := range p.slots {
		t := p.upToDateTask(s)
		if t == nil || !lifecycle.Serving(t) || t.GetCanary() && p.inCanaryPhase() {
			continue
		}
		old := p.outdated(s)
		if len(old) > 0 && (p.replacesUnreachablePods(t, old) || p.canTakeOver(s, t)) {
			p.changes = append(p.changes, shutDown(old)...)
		}
	}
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
	if end := p.monitorEnd(runningSince(t)); end.After(p.now) {
		p.wake(end)
		return false
	}
	return t.GetStatus().GetHealth().GetState() != clusterpb.HealthStatus_STATE_UNHEALTHY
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

// without returns the tasks other than t.
func without(tasks []*clusterpb.Task, t *clusterpb.Task) []*clusterpb.Task {
	return slices.DeleteFunc(slices.Clone(tasks), func(other *clusterpb.Task) bool { return other == t })
}

// retry handles the started slots that have lost their new task but still have an old task. It gives each of these
// slots another task with the new spec. The new task may have failed, or been lost with its node. Package fill does
// not refill these slots, because the old task still exists.
//
// After the rollout is over, retry also updates a global service's slots on nodes that were down or paused during the
// rollout. As in Docker, these slots are updated immediately, because the spec is proven by then.
func (p *planner) retry() {
	over := rollout.IsOver(p.status.GetState())
	for _, s := range p.slots {
		started := rollout.Progress(p.status, s.Number) != nil && len(p.outdated(s)) > 0
		follows := over && s.Node != "" && p.dirty(s)
		if !started && !follows || p.upToDateTask(s) != nil {
			continue
		}
		last := s.Newest()
		if last.GetSpecVersion() == p.svc.GetSpecVersion() && lifecycle.EndedByItself(last.GetStatus().GetState()) {
			for _, c := range restart.After(slot.Current(p.svc), s, p.id, p.now) {
				if t := c.GetCreateTask().GetTask(); t != nil {
					t.Canary = p.inCanaryPhase()
				}
				p.changes = append(p.changes, c)
			}
			continue
		}
		p.changes = append(p.changes, p.replace(s)...)
	}
}
