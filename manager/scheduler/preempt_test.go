package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/fill"
	"github.com/muster/muster/manager/orchestrator/restart"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// tenant is a service with its tasks, which are written in the notation of addTasks.
type tenant struct {
	name     string
	priority int32
	tasks    string
	spec     *clusterpb.TaskSpec
}

func (s tenant) add(t *testing.T, w *controltest.World) {
	t.Helper()
	w.Put(s.name, func(spec *clusterpb.ServiceSpec) { spec.Priority = s.priority })
	addTasks(t, w, s.name, s.tasks, s.spec)
}

// preempted lists the victims as SERVICE@NODE.
func preempted(w *controltest.World) string {
	var list []string
	for t := range w.State.Tasks() {
		if t.GetPreemptedBy() != "" {
			list = append(list, t.GetServiceId()+"@"+t.GetNodeId())
		}
	}
	slices.Sort(list)
	return strings.Join(list, " ")
}

func TestVictims(t *testing.T) {
	mem := func(n int64) *clusterpb.TaskSpec { return reserve(n, 0) }
	onB := mem(4)
	onB.Placement = &clusterpb.Placement{Constraints: []string{"node.id==b"}}
	tests := map[string]struct {
		services []tenant // on the nodes a and b, with 4 units of memory each
		budget   *uint32  // preemption budget of low
		want     string
	}{
		"no victim while there is capacity":         {services: []tenant{{"low", 0, "1@a", mem(4)}, {"high", 1, "1", mem(4)}}},
		"no victim of the same priority":            {services: []tenant{{"low", 0, "", nil}, {"peer", 1, "1@a 1@b", mem(4)}, {"high", 1, "1", mem(4)}}},
		"no victim if the task still would not fit": {services: []tenant{{"low", 0, "1@a 1@b", mem(4)}, {"high", 1, "1", mem(5)}}},
		"higher priority is placed first":           {services: []tenant{{"low", 0, "2", mem(4)}, {"high", 1, "2", mem(4)}}},
		"no more victims than needed":               {services: []tenant{{"low", 0, "4@a 4@b", mem(1)}, {"high", 1, "1", mem(2)}}, want: "low@a low@a"},
		"normal spread applies":                     {services: []tenant{{"low", 0, "4@a 4@b", mem(1)}, {"high", 1, "2", mem(1)}}, want: "low@a low@b"},
		"only on nodes that meet the constraints":   {services: []tenant{{"low", 0, "1@a 1@b", mem(4)}, {"high", 1, "1", onB}}, want: "low@b"},
		"lowest priority in the cluster first":      {services: []tenant{{"mid", -1, "1@a", mem(4)}, {"low", -2, "1@b", mem(4)}, {"high", 0, "1", mem(4)}}, want: "low@b"},
		"next priority after the lowest":            {services: []tenant{{"mid", -1, "1@a", mem(4)}, {"low", -2, "1@b", mem(4)}, {"high", 0, "2", mem(4)}}, want: "low@b mid@a"},
		"only blocking tasks":                       {services: []tenant{{"mid", 1, "1@a 1@b", mem(3)}, {"low", 0, "1@a 1@b", mem(1)}, {"high", 2, "1", mem(3)}}, want: "mid@a"},
		"one victim frees capacity for two tasks":   {services: []tenant{{"low", 0, "1@a 1@b", mem(4)}, {"x", 1, "1", mem(2)}, {"y", 1, "1", mem(2)}}, want: "low@a"},
		"freed capacity is reserved per preemptor":  {services: []tenant{{"low", 0, "4@a 4@b", mem(1)}, {"x", 1, "1", mem(1)}, {"y", 1, "1", onB}}, want: "low@a low@b low@b low@b low@b"},
		"within the budget":                         {services: []tenant{{"low", 0, "2@a 2@b", mem(2)}, {"high", 1, "4", mem(2)}}, budget: new(uint32(1)), want: "low@a"},
		"no victim if the budget covers only half":  {services: []tenant{{"low", 0, "2@a 2@b", mem(2)}, {"high", 1, "1", mem(4)}}, budget: new(uint32(1))},
		"missing replicas count against the budget": {services: []tenant{{"low", 0, "2@a 2@b 1", mem(2)}, {"high", 1, "1", mem(2)}}, budget: new(uint32(1))},
		"exempt service is skipped":                 {services: []tenant{{"low", 0, "1@a", mem(4)}, {"mid", 1, "1@b", mem(4)}, {"high", 2, "2", mem(4)}}, budget: new(uint32(0)), want: "mid@b"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			addNodes(t, w, "a,mem=4 b,mem=4")
			for _, s := range tt.services {
				s.add(t, w)
			}
			w.Put("low", func(s *clusterpb.ServiceSpec) { s.PreemptionBudget = tt.budget })
			w.Settle(Controller()) // further passes must find no further victims
			if got := preempted(w); got != tt.want {
				t.Errorf("preempted %q, want %q", got, tt.want)
			}
		})
	}
}

// orchestrate runs the controllers until they are idle, without any worker.
func orchestrate(w *controltest.World) {
	w.Settle(fill.Controller(w.ID), restart.Controller(), Controller())
}

// converge runs the controllers until they are idle, and simulates workers that never fail.
func converge(w *controltest.World) {
	for range 5 {
		orchestrate(w)
		for t := range w.State.Tasks() {
			if next := controltest.Next(t, w.State.Node); next != t.GetStatus().GetState() {
				w.Observe(t, next)
			}
		}
	}
}

// TestFreedCapacityGoesToPreemptor checks that the freed capacity goes to the preemptor, not to the
// victim's replacement. The capacity stays reserved even while the preemptor's tasks are rejected.
func TestFreedCapacityGoesToPreemptor(t *testing.T) {
	memory := func(s *clusterpb.ServiceSpec) { s.Task.Reservations = reserve(4, 0).GetReservations() }
	for name, needs := range map[string]func(*clusterpb.ServiceSpec){
		"memory":      memory,
		"a named gpu": func(s *clusterpb.ServiceSpec) { s.Task.Reservations = reserveGPUs(1).GetReservations() },
		"a host port": func(s *clusterpb.ServiceSpec) { s.Ports = []*clusterpb.Port{hostPort80} },
		"global":      func(s *clusterpb.ServiceSpec) { memory(s); controltest.Global(s) },
	} {
		t.Run(name, func(t *testing.T) {
			w := controltest.New(t)
			addNodes(t, w, "a,mem=4,gpu=u1")
			expect := func(high string) {
				t.Helper()
				orchestrate(w)
				got, low := placement(w, "high"), placement(w, "low")
				if !strings.HasPrefix(got, high) || !strings.HasPrefix(low, "1@no suitable node") || preempted(w) != "low@a" {
					t.Fatalf("high is %q, want %q; low is %q with victims %q, want it pending after one preemption", got, high, low, preempted(w))
				}
			}
			w.Put("low", needs)
			converge(w)
			victim := slices.Collect(w.State.TasksOf("low"))[0]
			w.Put("high", func(s *clusterpb.ServiceSpec) { needs(s); s.Priority = 1 })
			expect("1@waiting for tasks to stop on node a")
			w.Observe(victim, lifecycle.Shutdown)
			expect("1@a")
			w.Observe(slices.Collect(w.State.TasksOf("high"))[0], lifecycle.Rejected)
			expect("1@no such image")
			w.Now = w.Now.Add(time.Minute)
			expect("1@a")
		})
	}
}

// TestBudgetIsRestored checks that the budget is restored when a victim's replacement serves
// elsewhere.
func TestBudgetIsRestored(t *testing.T) {
	w := controltest.New(t)
	addNodes(t, w, "a,mem=4")
	two := func(s *clusterpb.ServiceSpec) {
		s.GetReplicated().Replicas, s.Task.Reservations = 2, reserve(2, 0).GetReservations()
	}
	w.Put("low", func(s *clusterpb.ServiceSpec) { two(s); s.PreemptionBudget = new(uint32(1)) })
	converge(w)
	w.Put("high", func(s *clusterpb.ServiceSpec) {
		two(s)
		s.Priority, s.Task.Placement = 1, &clusterpb.Placement{Constraints: []string{"node.id==a"}}
	})
	if reasons := Explain(w.State, w.Service("high"), w.Now)[0].GetWhy(); !slices.Contains(reasons, "could preempt low.1") {
		t.Errorf("explained as %q", reasons)
	}
	converge(w)
	if got, want := placement(w, "high"), "1@a 1@no suitable node (insufficient memory on 1 node); low is protected by its preemption budget"; got != want {
		t.Fatalf("high is %q, want %q", got, want)
	}
	for task := range w.State.TasksOf("low") {
		if keysOf(w.State, state.Ref{Kind: state.KindTask, ID: task.GetId()}) == nil {
			t.Errorf("a task of low that is %s does not wake the scheduler", task.GetStatus().GetState())
		}
	}
	addNodes(t, w, "b,mem=4")
	converge(w)
	if high, low := placement(w, "high"), placement(w, "low"); high != "2@a" || low != "2@b" {
		t.Errorf("high is %q and low %q, want 2@a and 2@b", high, low)
	}
}

func TestNoVictimForATaskWithoutAnAddress(t *testing.T) {
	w := controltest.New(t)
	addNodes(t, w, "a,mem=4")
	tenant{"low", 0, "1@a", reserve(4, 0)}.add(t, w)
	lost := reserve(4, 0)
	lost.Networks = []*clusterpb.AttachmentSpec{{Network: "gone"}}
	tenant{"high", 1, "1", lost}.add(t, w)
	w.Settle(Controller())
	if got := preempted(w); got != "" {
		t.Errorf("preempted %q for a task that is %q", got, placement(w, "high"))
	}
}

// TestBudgetCountsOnlyReachableTasks checks that the budget counts only tasks that clients can reach,
// not all tasks recorded as running.
func TestBudgetCountsOnlyReachableTasks(t *testing.T) {
	w := controltest.New(t)
	addNodes(t, w, "a b")
	w.Put("low", func(s *clusterpb.ServiceSpec) { controltest.Global(s); s.PreemptionBudget = new(uint32(3)) })
	converge(w)
	w.SetNode("b", clusterpb.NodeStatus_STATE_DOWN)
	if left := budgetLeft(w.State, "low"); left != 2 {
		t.Errorf("budget left = %d with a node down, want 2", left)
	}
	victim := slices.Collect(w.State.TasksOn("a"))[0]
	hidden := proto.CloneOf(victim)
	hidden.Id, hidden.Canary, hidden.SpecVersion, hidden.Attachments = w.ID(), true, victim.GetSpecVersion()+1, nil
	w.Apply(state.CreateTask(hidden), state.PreemptTask(victim.GetId(), "high", ""))
	if left := budgetLeft(w.State, "low"); left != 1 {
		t.Errorf("budget left = %d with one victim and a canary that receives no connections, want 1", left)
	}
}
