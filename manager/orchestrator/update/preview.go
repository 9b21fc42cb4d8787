package update

import (
	"cmp"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/spec"
)

// The actions that an update can take on a slot.
const (
	Keep    = "keep"
	Replace = "replace"
	Create  = "create"
	Remove  = "remove"
)

// Preview returns the effect that an update would have on each slot, ordered by slot number. The "next" argument is svc
// as it would be after the update, with its ports already allocated. Preview applies the same rules as the
// orchestrators.
func Preview(svc, next *clusterpb.Service, tasks []*clusterpb.Task, nodes slot.Cluster) (plan []*controlpb.PlannedSlot) {
	next = proto.CloneOf(next)
	next.Id = svc.GetId()
	next.SpecVersion = math.MaxUint64 // no task has this version, so all tasks are compared by content
	p := newPlanner(next, tasks, nodes, nil, svc.GetUpdatedAt().AsTime())
	next.Update = nil // as if the rollout were complete
	gone, missing := slot.Differ(next, p.all, nodes)
	startsNewRun := next.GetJob().GetLastNumber() != svc.GetJob().GetLastNumber()
	if spec.IsJob(next.GetSpec()) && !job.IsOpen(next) {
		missing = nil // a job creates no slots until its next run
	}
	left := make(map[uint32]bool, len(gone))
	for _, s := range gone {
		left[s.Number] = true
	}
	for _, s := range p.all {
		action := Keep
		switch {
		case left[s.Number]:
			action = Remove
		case startsNewRun, !spec.IsJob(next.GetSpec()) && p.dirty(s):
			action = Replace
		}
		t := representativeTask(s)
		plan = append(plan, &controlpb.PlannedSlot{Slot: s.Number, Action: action, TaskId: t.GetId(), NodeId: cmp.Or(t.GetNodeId(), s.Node)})
	}
	for _, s := range missing {
		plan = append(plan, &controlpb.PlannedSlot{Slot: s.Number, Action: Create, NodeId: s.Node})
	}
	slices.SortFunc(plan, func(a, b *controlpb.PlannedSlot) int { return cmp.Compare(a.GetSlot(), b.GetSlot()) })
	return plan
}

// representativeTask returns the task that represents a slot: the serving task, or else the newest.
func representativeTask(s slot.Slot) *clusterpb.Task {
	if t := s.Serving(); t != nil {
		return t
	}
	return s.Newest()
}
