package update

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/orchestrator/restart"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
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
	available, together := p.slotsToStart(len(waiting)), p.replacesBrokenTogether()
	for i, s := range waiting {
		if i >= available && (!together || p.hasFallback(s)) {
			continue
		}
		p.status.Progress = append(p.status.GetProgress(), &clusterpb.SlotUpdate{Slot: s.Number, NodeId: s.Node, StartedAt: timestamppb.New(p.now)})
		p.changes = append(p.changes, p.replace(s)...)
	}
	rollout.Sort(p.status)
}

// slotsToStart returns how many slots may be started now. All canaries start together. Outside the canary phase, the
// result is the parallelism minus the number of slots that are not released or still in their update delay. The
// pace may lower it further.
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
	return max(0, min(limit, p.pace.Room(p.status, len(p.all)+p.omitted)))
}

// replace gives a slot a task of the new spec, in the requested update order if that is possible. A task that works
// keeps running for now; see stopReplacedTasks.
func (p *planner) replace(s slot.Slot) []*raftpb.Change {
	if p.upToDateTask(s) != nil {
		return nil // the slot already has an up-to-date task
	}
	kept := p.taskToKeep(s)
	t := slot.Current(p.svc).Successor(p.id(), s, s.Newest(), p.now)
	prior := priorObstacle(p.svc, s, p.nodes.Node)
	t.DesiredReason, t.PriorRejections, t.Canary = prior.GetErr(), prior.GetRejections(), p.inCanaryPhase()
	awaited := cmp.Or(kept, s.LastToStop(p.nodes.Node))
	if alongside := p.inCanaryPhase() || kept != nil && p.overlaps(); !alongside && awaited != nil {
		t.Predecessor = awaited.GetId()
		slot.HoldBack(t)
	}
	return append(shutDown(without(p.outdated(s), kept)), state.CreateTask(t))
}

// overlaps reports whether a new task may run alongside the old one. With start-first, two tasks that bind the same
// host port still must not.
func (p *planner) overlaps() bool {
	return p.inCanaryPhase() || p.cfg.GetOrder() == clusterpb.UpdateConfig_ORDER_START_FIRST && !slot.HostPorts(p.svc.GetPorts())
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
			p.changes = append(p.changes, p.restart(s)...)
			continue
		}
		p.changes = append(p.changes, p.replace(s)...)
	}
}

// restart applies the restart policy to a slot whose new task has exited while an old task remains.
func (p *planner) restart(s slot.Slot) []*raftpb.Change {
	changes := restart.After(slot.Current(p.svc), s, p.id, p.now)
	for _, c := range changes {
		t := c.GetCreateTask().GetTask()
		if t == nil {
			continue
		}
		t.Canary = p.inCanaryPhase()
		if kept := p.taskToKeep(s); kept != nil && !p.overlaps() {
			t.Predecessor, t.Hold, t.Desired = kept.GetId(), true, min(t.GetDesired(), lifecycle.Ready)
		}
	}
	return changes
}
