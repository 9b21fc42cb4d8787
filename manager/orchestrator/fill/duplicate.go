package fill

import (
	"cmp"
	"slices"
	"time"

	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/internal/task/version"
	"github.com/muster/muster/manager/internal/takeover"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// maxHoldDown limits how long a returned node must stay up before the replacement of its task is removed.
const maxHoldDown = time.Minute

// deduplicate keeps the best task of each version and removes the duplicates. Duplicates exist after a down node has
// returned, after a canceled drain, or after a proposal that was applied although it seemed to fail.
func (p planner) deduplicate(tasks []*clusterpb.Task) (kept []*clusterpb.Task, changes []*raftpb.Change) {
	for _, t := range tasks {
		if winner := p.bestDuplicate(t, tasks); t == winner || p.isStillNeeded(t, winner) {
			kept = append(kept, t)
		} else {
			changes = append(changes, slot.Desire(t, lifecycle.Remove, "another task has its slot"))
		}
	}
	return kept, changes
}

// bestDuplicate returns the best of the tasks with t's version. The oldest wins a tie.
func (p planner) bestDuplicate(t *clusterpb.Task, tasks []*clusterpb.Task) (best *clusterpb.Task) {
	for _, other := range slices.Backward(tasks) {
		if p.isSameVersion(t, other) && (best == nil || compareProgress(other, best) > 0) {
			best = other
		}
	}
	return best
}

// compareProgress orders tasks by how close they are to serving.
func compareProgress(a, b *clusterpb.Task) int {
	rank := func(t *clusterpb.Task) int {
		if isHealthy(t) {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.GetStatus().GetState(), b.GetStatus().GetState()))
}

// isHealthy reports whether a task served at its last report, was not unhealthy, and listened where earlier tasks did.
func isHealthy(t *clusterpb.Task) bool {
	isUnhealthy := t.GetStatus().GetHealth().GetState() == clusterpb.HealthStatus_STATE_UNHEALTHY
	return lifecycle.Serving(t) && !isUnhealthy && len(listening.MissedAll(t)) == 0
}

// isStillNeeded reports whether a duplicate stays for now, because the slot cannot rely on the winner yet. A winner that
// runs without serving may be restarting after a reboot, or may never become ready again. The winner's node is down only
// if both are pods that wait for their nodes.
func (p planner) isStillNeeded(duplicate, winner *clusterpb.Task) bool {
	isAiling := winner.GetStatus().GetState() == lifecycle.Running && !isHealthy(winner)
	isUnreliable := isAiling || slot.Lost(winner, p.nodes.Node) != "" || p.holdDownLeft(winner, duplicate) > 0
	return isUnreliable && hasNode(duplicate) && takeover.IsStateless(p.svc, winner)
}

// holdDownLeft returns how much longer the returned node of t must stay up before a duplicate of t is removed. The node
// must stay up for longer than it was away, which is the age of the replacement at the return. Otherwise a node that is
// down most of the time would cancel each replacement of a task that starts slowly.
func (p planner) holdDownLeft(t, duplicate *clusterpb.Task) time.Duration {
	returned, ok := p.returnedAt(t)
	if !ok {
		return 0
	}
	holdDown := returnGrace
	if away := returned.Sub(duplicate.GetCreatedAt().AsTime()); away > 0 && lifecycle.NewestFirst(duplicate, t) < 0 {
		holdDown = min(2*returnGrace+away, maxHoldDown) // a node is marked down only one lease after it has left
	}
	return returned.Add(holdDown).Sub(p.now)
}

// isSameVersion reports whether two tasks are duplicates: both are up to date, or both are outdated with the same content.
// Their spec versions may differ, as after a rollback that has replaced no task.
func (p planner) isSameVersion(a, b *clusterpb.Task) bool {
	switch isOutdated := p.dates.OutOfDate(a); {
	case isOutdated != p.dates.OutOfDate(b):
		return false
	case !isOutdated, a.GetSpecVersion() == b.GetSpecVersion():
		return true
	}
	return a.GetRestarts() == b.GetRestarts() && version.Same(version.OfTask(a), version.OfTask(b))
}

// removeFailedReplacements removes the replacements that a task has outlived, once its node is back. Otherwise the
// restart policy would treat the newest of them as the slot's last attempt.
func (p planner) removeFailedReplacements(s slot.Slot) (changes []*raftpb.Change) {
	wanted := s.Wanted()
	if len(wanted) != 1 || !p.isKnownToServe(wanted[0]) {
		return nil
	}
	survivor := wanted[0]
	_, hasReturned := p.returnedAt(survivor)
	mayStay := hasReturned && p.reasonToLeave(survivor) == ""
	if !mayStay || !takeover.IsStateless(p.svc, survivor) {
		return nil
	}
	for _, t := range s.Tasks[:slices.Index(s.Tasks, survivor)] {
		isReplacement := t.GetSpecVersion() == survivor.GetSpecVersion() && t.GetId() != p.svc.GetRebalance().GetTaskId()
		if isReplacement && lifecycle.Raises(t.GetDesired(), lifecycle.Remove) {
			changes = append(changes, slot.Desire(t, lifecycle.Remove, reasonRecalled))
		}
	}
	return changes
}
