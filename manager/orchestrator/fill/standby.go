package fill

import (
	"cmp"
	"slices"
	"time"

	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/manager/internal/takeover"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
)

// A stop request cannot be withdrawn, so the request is postponed for a task that might be able to stay. This applies
// to a task on a down node, and to a task that has to leave its node and is the only writer of its storage. Such a
// task keeps the desired state RUNNING and gets a standby, which is a held replacement. If the old task turns out to be
// able to stay before the standby has a node, the standby is removed. Otherwise:
//
//   - The standby of a stateless task starts beside it (takeover.StartsFirst), and the old task is stopped once the new
//     one serves. If the node returns first, the slot has duplicates, and deduplicate keeps the better one.
//   - Any other task is stopped, and only then may its standby start (slot.MayFollow).
//
// Workers see only ordinary desired states.

// returnGrace is how long the statuses of a returned node's tasks are in doubt. A node becomes ready before its task
// statuses are recorded. Until then, it is unknown whether a task died in a reboot.
const returnGrace = 3 * time.Second

// reasonRecalled is the reason for removing a replacement that is no longer needed.
const reasonRecalled = "the task that it was to replace keeps running"

// isStranded reports whether a started task is on a down node and could keep running if the node returns. A task that
// has to leave the node could, if it moves start-first and its host was not shut down.
func (p planner) isStranded(t *clusterpb.Task) bool {
	n, ok := p.nodes.Node(t.GetNodeId())
	if !ok || !lifecycle.Down(n) || t.GetStatus().GetState() < lifecycle.Starting || t.GetCanary() {
		return false
	}
	return p.reasonToLeave(t) == "" || takeover.IsStateless(p.svc, t) && slot.Overlaps(p.svc) && !slot.Stopping(t, p.nodes.Node)
}

// incumbent returns the task that keeps running while the slot gets a standby, or nil.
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

// stopStranded stops the stranded tasks that another task of their slot has replaced.
func (p planner) stopStranded(stranded, placed []*clusterpb.Task) (changes []*raftpb.Change) {
	for _, t := range stranded {
		if p.isReplaced(t, placed) || p.blocksStandby(t, placed) {
			changes = append(changes, slot.Desire(t, lifecycle.Shutdown, slot.Lost(t, p.nodes.Node)))
		}
	}
	return changes
}

// blocksStandby reports whether t has a standby that has a node, and can start only after t is requested to stop.
func (p planner) blocksStandby(t *clusterpb.Task, placed []*clusterpb.Task) bool {
	return slices.ContainsFunc(placed, func(next *clusterpb.Task) bool {
		return hasNode(next) && slot.StandsBy(next, t) && !takeover.StartsFirst(p.cluster, p.svc, next, t, p.nodes.Node)
	})
}

// isReplaced reports whether a stranded task is no longer needed. A stateless task is needed until another task serves,
// and any other task until another task has a node. The second rule also applies to a stateless task that did not serve
// and shares its slot only with other versions, because the rollout would otherwise wait for it instead of replacing it.
func (p planner) isReplaced(t *clusterpb.Task, placed []*clusterpb.Task) bool {
	hasOwnSuccessor := slices.ContainsFunc(placed, func(next *clusterpb.Task) bool { return p.isSameVersion(next, t) })
	if takeover.IsStateless(p.svc, t) && (lifecycle.Serving(t) || hasOwnSuccessor) {
		return slices.ContainsFunc(placed, func(next *clusterpb.Task) bool {
			missed := listening.Common(listening.Missed(next), listening.Open(t))
			return p.isKnownToServe(next) && len(missed) == 0
		})
	}
	return slices.ContainsFunc(placed, hasNode)
}

// isKnownToServe reports whether a task serves according to a status that is not in doubt.
func (p planner) isKnownToServe(t *clusterpb.Task) bool {
	_, hasReturned := p.returnedAt(t)
	isInDoubt := hasReturned && p.graceLeft(t) > 0
	return isHealthy(t) && slot.Lost(t, p.nodes.Node) == "" && !isInDoubt
}

// returnedAt returns when the node of a task last connected. ok is false if the node is down, or has been connected ever
// since the task was created or began to run.
func (p planner) returnedAt(t *clusterpb.Task) (at time.Time, ok bool) {
	n, _ := p.nodes.Node(t.GetNodeId())
	at = n.GetStatus().GetSince().AsTime()
	return at, !lifecycle.Down(n) && at.After(cmp.Or(t.GetRunningAt(), t.GetCreatedAt()).AsTime())
}

// withoutStandby filters out each standby whose predecessor can stay. It also returns the changes that
// remove those standbys.
func (p planner) withoutStandby(placed []*clusterpb.Task) (rest []*clusterpb.Task, changes []*raftpb.Change) {
	for _, t := range placed {
		switch i := slices.IndexFunc(placed, func(old *clusterpb.Task) bool { return slot.StandsBy(t, old) }); {
		case i < 0, p.updatesSlot(t, placed[i]):
			rest = append(rest, t)
		case p.graceLeft(placed[i]) <= 0:
			changes = append(changes, slot.Desire(t, lifecycle.Remove, reasonRecalled))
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

// nextGraceEnd returns the delay until the next grace period or hold-down ends in a slot with several tasks, or 0.
func (p planner) nextGraceEnd(slots []slot.Slot) (again time.Duration) {
	for _, s := range slots {
		if len(s.Tasks) < 2 || p.marks.Marked(s.Number) {
			continue
		}
		wanted := s.Wanted()
		for _, t := range wanted {
			again = sooner(again, p.graceLeft(t))
			for _, other := range wanted {
				again = sooner(again, p.holdDownLeft(t, other))
			}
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
