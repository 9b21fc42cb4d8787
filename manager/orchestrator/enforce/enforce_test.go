package enforce

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/fill"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// listTasks lists the tasks as SLOT@NODE, with ! if their desired state is shutdown or later.
func listTasks(w *controltest.World) string {
	var out []string
	for _, s := range slot.Group(w.State.TasksOf("web")) {
		for _, t := range slices.Backward(s.Tasks) {
			text := fmt.Sprintf("%d@%s", s.Number, t.GetNodeId())
			if t.GetDesired() >= lifecycle.Shutdown {
				text += "!"
			}
			out = append(out, text)
		}
	}
	return strings.Join(out, " ")
}

func TestResources(t *testing.T) {
	w := controltest.New(t)
	memory := func(n int64) { // sets the memory of node a
		w.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Description: &clusterpb.NodeDescription{
			Resources: &clusterpb.Resources{MemoryBytes: n},
		}}))
	}
	w.AddNode("a")
	memory(30)
	w.Put("web", func(s *clusterpb.ServiceSpec) {
		s.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 3}}
		s.Task.Reservations = &clusterpb.Resources{MemoryBytes: 10}
	})
	controllers := func() {
		t.Helper()
		w.Settle(fill.Controller(w.ID), Controller(w.ID), scheduler.Controller())
	}
	controllers()
	if got, want := listTasks(w), "1@a 2@a 3@a"; got != want {
		t.Fatalf("placed %s, want %s", got, want)
	}
	memory(20)
	w.AddNode("b")
	controllers()
	if got, want := strings.Count(listTasks(w), "!"), 1; got != want {
		t.Errorf("tasks %s, want one stopped", listTasks(w))
	}
	if !strings.Contains(listTasks(w), "@b") {
		t.Errorf("tasks %s, want one on b", listTasks(w))
	}
}

// TestGenericResources checks that a task is evicted when its GPU disappears from the node. A task
// whose GPU remains stays, even if other GPUs are gone.
func TestGenericResources(t *testing.T) {
	w := controltest.New(t)
	offer := func(gpus ...string) {
		w.Apply(state.ObserveNode(&raftpb.ObserveNode{Id: "a", Description: &clusterpb.NodeDescription{
			Resources: &clusterpb.Resources{Generic: []*clusterpb.GenericResource{{Kind: "gpu", Names: gpus}}},
		}}))
	}
	w.AddNode("a")
	offer("u1", "u2", "u3")
	w.Put("web", func(s *clusterpb.ServiceSpec) {
		s.Mode = &clusterpb.ServiceSpec_Replicated{Replicated: &clusterpb.ReplicatedMode{Replicas: 2}}
		s.Task.Reservations = &clusterpb.Resources{Generic: []*clusterpb.GenericResource{{Kind: "gpu", Amount: 1}}}
	})
	settle := func(want string) {
		t.Helper()
		w.Settle(fill.Controller(w.ID), Controller(w.ID), scheduler.Controller())
		if got := listTasks(w); got != want {
			t.Errorf("tasks %s, want %s", got, want)
		}
	}
	settle("1@a 2@a")
	offer("u2", "u1")
	settle("1@a 2@a")
	offer("u2")
	settle("1@a! 1@ 2@a")
}
