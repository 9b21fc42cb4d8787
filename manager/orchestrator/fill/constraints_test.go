package fill

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

func inZone(zone string) func(*clusterpb.Node) {
	return func(n *clusterpb.Node) { n.Spec.Labels = map[string]string{"zone": zone} }
}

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

func TestConstraints(t *testing.T) {
	zoneX := &clusterpb.Placement{Constraints: []string{"node.labels.zone==x"}}
	setup := func(t *testing.T) (*controltest.World, func()) {
		t.Helper()
		w := controltest.New(t)
		w.AddNode("a", inZone("x"))
		w.AddNode("b", inZone("y"))
		w.Put("web", func(s *clusterpb.ServiceSpec) { s.Task.Placement = zoneX })
		settle := func() {
			t.Helper()
			w.Settle(Controller(w.ID), scheduler.Controller())
		}
		settle()
		if got := listTasks(w); got != "1@a" {
			t.Fatalf("placed %s, want 1@a", got)
		}
		return w, settle
	}
	relabel := func(w *controltest.World, node, zone string) {
		w.EditNode(node, func(n *clusterpb.NodeSpec) { n.Labels = map[string]string{"zone": zone} })
	}

	t.Run("label change moves the task", func(t *testing.T) {
		w, settle := setup(t)
		relabel(w, "b", "x")
		relabel(w, "a", "z")
		settle()
		if got := listTasks(w); got != "1@a! 1@b" {
			t.Errorf("tasks %s, want it moved to b", got)
		}
	})
	t.Run("waits if no other node matches", func(t *testing.T) {
		w, settle := setup(t)
		relabel(w, "a", "z")
		settle()
		if got := listTasks(w); got != "1@a! 1@" {
			t.Errorf("tasks %s, want a waiting one", got)
		}
	})
	t.Run("serving task stays until its replacement serves", func(t *testing.T) {
		w, settle := setup(t)
		expect := func(want string) {
			t.Helper()
			settle()
			if got := listTasks(w); got != want {
				t.Fatalf("tasks %s, want %s", got, want)
			}
		}
		serve := func() { w.Observe(slot.Group(w.State.TasksOf("web"))[0].Newest(), lifecycle.Running) }
		serve()
		relabel(w, "a", "z")
		expect("1@a 1@")
		relabel(w, "a", "x") // it was a mistake
		expect("1@a")
		relabel(w, "a", "z")
		relabel(w, "b", "x")
		expect("1@a 1@b")
		serve()
		expect("1@a! 1@b")
	})
	t.Run("unready task stays until its replacement has a node", func(t *testing.T) {
		w, settle := setup(t)
		w.Unready(slices.Collect(w.State.TasksOf("web"))[0])
		relabel(w, "a", "z")
		settle()
		if got := listTasks(w); got != "1@a 1@" {
			t.Fatalf("tasks %s, want it kept", got)
		}
		relabel(w, "b", "x")
		settle()
		if got := listTasks(w); got != "1@a! 1@b" {
			t.Errorf("tasks %s, want it moved to b", got)
		}
	})
	t.Run("paused node keeps its task", func(t *testing.T) {
		w, settle := setup(t)
		w.EditNode("a", func(n *clusterpb.NodeSpec) {
			n.Labels, n.Availability = nil, clusterpb.NodeSpec_AVAILABILITY_PAUSE
		})
		settle()
		if got := listTasks(w); got != "1@a" {
			t.Errorf("tasks %s, want it left alone", got)
		}
	})
	t.Run("new constraints are left to the rollout", func(t *testing.T) {
		w, settle := setup(t)
		w.Put("web", func(s *clusterpb.ServiceSpec) {
			s.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.labels.zone==y"}}
		})
		settle()
		if got := listTasks(w); got != "1@a" {
			t.Errorf("tasks %s, want it left to the updater", got)
		}
	})
	t.Run("slot with two tasks gets no third", func(t *testing.T) {
		w, settle := setup(t)
		old := slices.Collect(w.State.TasksOf("web"))[0]
		next := proto.CloneOf(old)
		w.Now = w.Now.Add(time.Second)
		next.Id, next.NodeId, next.CreatedAt, next.SpecVersion = w.ID(), "", nil, 99
		w.Apply(state.CreateTask(next))
		relabel(w, "b", "x")
		relabel(w, "a", "z")
		settle()
		if got := listTasks(w); got != "1@a! 1@b" {
			t.Errorf("tasks %s, want the old one stopped only", got)
		}
	})
}
