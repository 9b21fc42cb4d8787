package converge

import (
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
)

// discountDownNodes returns the tasks of a view, in which no task on a down node serves. Such a task keeps its desired
// state and its last status until it is replaced. It is dropped if its slot has a replacement to show, and is unready
// otherwise. The tasks of a global service are unchanged, because nothing would replace them.
func discountDownNodes(v *controlpb.FollowServiceResponse) (tasks []*clusterpb.Task) {
	if len(v.GetDownNodes()) == 0 || spec.IsGlobal(v.GetService().GetSpec()) {
		return v.GetTasks()
	}
	isOnDownNode := func(t *clusterpb.Task) bool { return slices.Contains(v.GetDownNodes(), t.GetNodeId()) }
	bySlot := make(map[uint32][]*clusterpb.Task)
	for _, t := range v.GetTasks() {
		if !t.GetCanary() {
			bySlot[t.GetSlot()] = append(bySlot[t.GetSlot()], t)
		}
	}
	isReplacement := func(t *clusterpb.Task) bool { return lifecycle.Wanted(t) && !isOnDownNode(t) }
	for _, t := range v.GetTasks() {
		switch own := bySlot[t.GetSlot()]; {
		case !lifecycle.Wanted(t) || !isOnDownNode(t):
			tasks = append(tasks, t)
		case t.GetCanary() || !slices.ContainsFunc(own, isReplacement) && abandonedTask(own) == nil:
			tasks = append(tasks, asUnreachable(t))
		}
	}
	return tasks
}

// asUnreachable returns a copy of t that does not serve, and whose status gives the reason.
func asUnreachable(t *clusterpb.Task) *clusterpb.Task {
	t = proto.CloneOf(t)
	proto.Merge(t, &clusterpb.Task{Status: &clusterpb.TaskStatus{Unready: true, Err: "its node is down"}})
	return t
}
