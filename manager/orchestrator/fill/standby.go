package fill

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
)

// A stop request cannot be withdrawn, so the request is postponed for a task that might be able to stay. This applies
// to a task on a down node, and to a task that has to leave its node and is the only writer of its storage. Such a
// task keeps the desired state RUNNING and gets a standby. A standby is a held replacement that cannot start until
// its predecessor is requested to stop (slot.MayFollow). Once the standby is assigned to a node, the old task is
// stopped. If it turns out before then that the old task can stay, the standby is removed. Workers see only ordinary
// desired states.

// returnGrace is how long a standby is kept after its predecessor's node returns. The delay is needed because a node
// becomes ready before its task statuses are recorded. Until then, it is unknown whether the predecessor died in a
// reboot.
const returnGrace = 3 * time.Second

// isStranded reports whether a started task is on a down node and could stay if the node returns.
func (p planner) isStranded(t *clusterpb.Task) bool {
	n, ok := p.nodes.Node(t.GetNodeId())
	return ok && lifecycle.Down(n) && t.GetStatus().GetState() >= lifecycle.Starting && !t.GetCanary() && p.reasonToLeave(t) == ""
}

// incumbent returns the task that keeps running until its replacement is assigned, or nil.
func (p planner) incumbent(leaving, stranded []*clusterpb.Task) *clusterpb.Task {
	if len(stranded) > 0 {
		return stranded[0]
	}
	for _, t := range leaving {
		if (lifecycle.Serving(t) || lifecycle.Unready(t)) && slot.HandsOver(p.svc) {
			return t
		}
	}
	return nil
}

// stopStranded stops the stranded tasks once another task of their slot has a node.
func (p planner) stopStranded(stranded, placed []*clusterpb.Task) (changes []*raftpb.Change) {
	if !slices.ContainsFunc(placed, hasNode) {
		return nil
	}
	for _, t := range stranded {
		changes = append(changes, slot.Desire(t, lifecycle.Shutdown, slot.Lost(t, p.nodes.Node)))
	}
	return changes
}

// withoutStandby filters out each standby whose predecessor can stay. It also returns the changes that
// remove those standbys.
func (p planner) withoutStandby(placed []*clusterpb.Task) (rest []*clusterpb.Task, changes []*raftpb.Change) {
	for _, t := range placed {
		switch i := slices.IndexFunc(placed, func(old *clusterpb.Task) bool { return slot.StandsBy(t, old) }); {
		case i < 0, p.updatesSlot(t, placed[i]):
			rest = append(rest, t)
		case p.graceLeft(placed[i]) <= 0:
			changes = append(changes, slot.Desire(t, lifecycle.Remove, "the task that it was to replace keeps running"))
		}
	}
	return rest, changes
}

// updatesSlot reports whether the standby t is the rollout's replacement for old. Package update then stops old.
func (p planner) updatesSlot(t, old *clusterpb.Task) bool {
	begun := rollout.HasBegun(p.svc, t.GetSlot()) || t.GetSlotNodeId() != ""
	return begun && p.dates.OutOfDate(old) && !p.dates.OutOfDate(t)
}

// isAbandoned reports whether t is a failed update's replacement that has no node. Once the old task cannot stay, t must
// make way for another task of the old spec. If the slot would get t's spec again, t stays, or the plans would never end.
func (p planner) isAbandoned(t *clusterpb.Task, s slot.Slot) bool {
	return t.GetHold() && slot.Unplaceable(t) && t.GetSpecVersion() == p.svc.GetSpecVersion() &&
		pacing.IsHaltedAt(p.svc.GetUpdate(), t.GetSlot()) && slot.TemplateFor(p.svc, s).SpecVersion != t.GetSpecVersion()
}

// graceLeft returns how much of returnGrace is left for the node of a task, or 0 if the node is down.
func (p planner) graceLeft(t *clusterpb.Task) time.Duration {
	n, ok := p.nodes.Node(t.GetNodeId())
	if !ok || lifecycle.Down(n) {
		return 0
	}
	return max(0, n.GetStatus().GetSince().AsTime().Add(returnGrace).Sub(p.now))
}

// nextGraceEnd returns the delay until one of the standbys among the tasks may be removed, or 0.
func (p planner) nextGraceEnd(tasks []*clusterpb.Task, lookup func(id string) (*clusterpb.Task, bool)) (again time.Duration) {
	for _, t := range tasks {
		if t.GetDesired() != lifecycle.Ready {
			continue
		}
		if old, ok := lookup(t.GetPredecessor()); ok && slot.StandsBy(t, old) {
			again = sooner(again, p.graceLeft(old))
		}
	}
	return again
}

// sooner returns the shorter of two delays. It ignores a delay that is not positive.
func sooner(again, left time.Duration) time.Duration {
	if left > 0 && (again == 0 || left < again) {
		return left
	}
	return again
}

func hasNode(t *clusterpb.Task) bool { return t.GetNodeId() != "" }
