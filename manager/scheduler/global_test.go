package scheduler

import (
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// TestTasksOfAGlobalService covers tasks that are bound to a node from the start. Each is either
// assigned to its node or reports its own reason for pending.
func TestTasksOfAGlobalService(t *testing.T) {
	w := controltest.New(t)
	addNodes(t, w, "a,mem=10 b,mem=10 c,mem=10,pause d,mem=10")
	addTasks(t, w, "other", "1@b", reserve(5, 0))
	for i, node := range []string{"a", "b", "c", "gone", "d"} {
		w.Apply(state.CreateTask(&clusterpb.Task{
			Id: w.ID(), ServiceId: "web", Slot: uint32(i + 1), SlotNodeId: node, SpecVersion: 1, Desired: lifecycle.Running, Spec: reserve(8, 0),
		}))
	}
	w.Turn(Controller())
	want := "1@a 1@d 2@no suitable node (1 node not available for new tasks) 1@no suitable node (insufficient memory on 1 node)"
	if got := placement(w, "web"); got != want {
		t.Errorf("placed %s, want %s", got, want)
	}
}
