package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

func TestRemovalInFavorOfDownNodeIsReported(t *testing.T) {
	for removed, want := range map[string]int{"up": 1, "down": 0} {
		w := controltest.New(t)
		w.Put("web", func(*clusterpb.ServiceSpec) {})
		for _, id := range []string{"down", "up"} {
			w.AddNode(id)
			w.Apply(state.CreateTask(&clusterpb.Task{
				Id: id, ServiceId: "web", Slot: 1, NodeId: id, Desired: lifecycle.Running, Status: &clusterpb.TaskStatus{State: lifecycle.Running},
			}))
		}
		w.SetNode("down", clusterpb.NodeStatus_STATE_DOWN)
		before := w.State
		w.Apply(state.SetDesired(removed, lifecycle.Remove, "any reason"))
		if got := stopsOnSuspicion(before, w.State); len(got) != want {
			t.Errorf("removing the task on the node that is %s gave %q, want %d problems", removed, got, want)
		}
	}
}

func TestOnlyADrainWithTasksExcusesTwoTasksInASlot(t *testing.T) {
	for hasTask, want := range map[bool]int{false: 1, true: 0} {
		w, checked := controltest.New(t), newChecker()
		w.Put("web", func(*clusterpb.ServiceSpec) {})
		w.AddNode("a")
		w.AddNode("b")
		create := func(node string) {
			w.Apply(state.CreateTask(&clusterpb.Task{Id: node, ServiceId: "web", Slot: 1, NodeId: node, Desired: lifecycle.Running}))
		}
		if hasTask {
			create("a")
		}
		for _, a := range []clusterpb.NodeSpec_Availability{clusterpb.NodeSpec_AVAILABILITY_DRAIN, clusterpb.NodeSpec_AVAILABILITY_ACTIVE} {
			w.EditNode("a", func(s *clusterpb.NodeSpec) { s.Availability = a })
			checked.next(w.State)
		}
		create("a")
		create("b")
		got := slices.DeleteFunc(checked.next(w.State), func(p string) bool { return !strings.HasPrefix(p, "two tasks") })
		if len(got) != want {
			t.Errorf("after a drain with a task (%v): got %q, want %d problems", hasTask, got, want)
		}
	}
}
