package fill

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// TestPlanOfAGlobalService writes tasks as NODE:STATE, oldest first within a node. ! marks a task whose shutdown is
// requested. Nodes a (slot 1) and b (2) are healthy. Nodes down (3), drain (4), stop (5) and pause (6) are named for
// their state, and gone (99) does not exist. Changes are as in TestPlan.
func TestPlanOfAGlobalService(t *testing.T) {
	tests := map[string]struct{ have, want string }{
		"one on each node":                         {"", "+1 +2"},
		"new node":                                 {"b:running", "+1"},
		"nothing to do":                            {"a:running b:running", ""},
		"failed task":                              {"a:failed b:running", "+1~ -1"},
		"a node is drained":                        {"a:running b:running drain:running", "-3"},
		"a node shuts down":                        {"a:running b:running stop:running", "-3"},
		"node returns":                             {"a:shutdown! b:running", "+1"},
		"node returns with a stopping task":        {"a:running! b:running", "+1~"},
		"serving task on a down node is kept":      {"a:running b:running down:running", ""},
		"starting task on a down node is kept":     {"a:running b:running down:starting", ""},
		"unstarted task on a down node is stopped": {"a:running b:running down:preparing", "-3"},
		"paused node keeps its task":               {"a:running b:running pause:running", ""},
		"paused node gets no replacement":          {"a:running b:running pause:failed", ""},
		"a node was removed":                       {"a:running b:running gone:orphaned", "x3"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := world(t)
			w.AddNode("pause", func(n *clusterpb.Node) { n.Spec.Availability = clusterpb.NodeSpec_AVAILABILITY_PAUSE })
			w.Put("web", controltest.Global)
			for i, f := range strings.Fields(tt.have) {
				f, stops := strings.CutSuffix(f, "!")
				node, name, _ := strings.Cut(f, ":")
				observed, ok := lifecycle.Parse(name)
				if !ok {
					t.Fatalf("task %q", f)
				}
				task := &clusterpb.Task{
					Id: fmt.Sprintf("t%d", i+1), ServiceId: "web", SpecVersion: w.Service("web").GetSpecVersion(), Desired: lifecycle.Running,
					CreatedAt: timestamppb.New(w.Now.Add(time.Duration(i-100) * time.Second)), Status: &clusterpb.TaskStatus{State: observed},
					Slot: 99, SlotNodeId: node, NodeId: node,
				}
				if n, ok := w.State.Node(node); ok {
					task.Slot = n.GetIndex()
				}
				if stops {
					task.Desired = lifecycle.Shutdown
				}
				w.Apply(state.CreateTask(task))
			}
			c := Controller(w.ID)
			changes, _ := c.Plan(w.State, "web", w.Now)
			if got := format(changes); got != tt.want {
				t.Errorf("plan(%q) = %q, want %q", tt.have, got, tt.want)
			}
			w.Apply(changes...)
			if again, _ := c.Plan(w.State, "web", w.Now); again != nil {
				t.Errorf("planning again gave %q, want nothing", format(again))
			}
		})
	}
}

// TestUnreadyTaskIsKeptDuringPartition checks that an unready task is kept during a partition, because the partition
// may be the reason why the task is not ready.
func TestUnreadyTaskIsKeptDuringPartition(t *testing.T) {
	w := controltest.New(t)
	w.AddNode("a")
	w.Put("web", controltest.Global)
	w.Settle(Controller(w.ID), scheduler.Controller())
	for task := range w.State.Tasks() {
		w.Unready(task)
	}
	w.SetNode("a", clusterpb.NodeStatus_STATE_DOWN)
	if changes, _ := Controller(w.ID).Plan(w.State, "web", w.Now); changes != nil {
		t.Errorf("planned %q, want nothing", format(changes))
	}
}

// BenchmarkGlobalService measures bringing a new service to one task per node. It covers the plan
// that creates the tasks, the scheduler's plan that places them, and the state machine that applies both plans.
func BenchmarkGlobalService(b *testing.B) {
	for _, nodes := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(nodes), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				w := controltest.New(b)
				for i := range nodes {
					w.AddNode(fmt.Sprintf("n%05d", i))
				}
				b.StartTimer()
				w.Put("web", controltest.Global)
				w.Settle(Controller(w.ID), scheduler.Controller())
				placed := 0
				for t := range w.State.TasksOf("web") {
					if t.GetStatus().GetState() == lifecycle.Assigned && t.GetNodeId() == t.GetSlotNodeId() {
						placed++
					}
				}
				if placed != nodes {
					b.Fatalf("%d tasks are placed on %d nodes", placed, nodes)
				}
			}
		})
	}
}
