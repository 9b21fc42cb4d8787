package cluster

import (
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
