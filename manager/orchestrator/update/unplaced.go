package update

import (
	"slices"

	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
)

// priorObstacle returns the status of the slot's task if the slot was already unschedulable before the rollout, and nil
// otherwise. The slot's new task stores the scheduler's reason and codes, because the old task may be pruned at any time.
//
// The result is nil if an earlier, unfinished rollout made the slot unschedulable. Otherwise each further attempt with
// a spec that fits nowhere would stop one more serving task.
func priorObstacle(svc *clusterpb.Service, s slot.Slot, nodes slot.Nodes) *clusterpb.TaskStatus {
	old := withoutLost(s.WithoutCanaries().Wanted(), nodes)
	if len(old) != 1 || !slot.Unplaceable(old[0]) {
		return nil
	}
	if t := old[0]; stillUnplaced(t) || !rollout.FellShort(svc, t.GetSpecVersion()) {
		return t.GetStatus()
	}
	return nil
}

// withoutLost drops the tasks of down and removed nodes. Such a task can keep the desired state RUNNING until its
// replacement serves, but it gets connections only as a last resort.
func withoutLost(tasks []*clusterpb.Task, nodes slot.Nodes) []*clusterpb.Task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t *clusterpb.Task) bool { return slot.Lost(t, nodes) != "" })
}

// stillUnplaced reports whether t is unschedulable only for reasons that applied to its slot before the rollout. A reason
// without codes, such as the wait for a volume's node, must be unchanged.
func stillUnplaced(t *clusterpb.Task) bool {
	if !slot.Unplaceable(t) {
		return false
	}
	rejections := t.GetStatus().GetRejections()
	if len(rejections) == 0 || len(t.GetPriorRejections()) == 0 {
		return t.GetStatus().GetErr() == t.GetDesiredReason()
	}
	isNew := func(r clusterpb.TaskStatus_Rejection) bool { return !slices.Contains(t.GetPriorRejections(), r) }
	return !slices.ContainsFunc(rejections, isNew)
}

// withoutUnhealthy drops a global service's slots on unhealthy nodes (state UNWELL), unless the rollout has already
// started those slots. An unhealthy node keeps its task but would not accept the replacement.
func withoutUnhealthy(slots []slot.Slot, u *clusterpb.UpdateStatus, nodes slot.Nodes) []slot.Slot {
	return slices.DeleteFunc(slices.Clone(slots), func(s slot.Slot) bool {
		n, _ := nodes(s.Node)
		return lifecycle.Connected(n) && !lifecycle.Well(n) && rollout.Progress(u, s.Number) == nil
	})
}
