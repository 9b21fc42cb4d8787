package rebalance

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/internal/task/servicetest"
	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/fill"
	"github.com/muster/muster/manager/orchestrator/restart"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// scene is a service with four tasks on node a, and an empty node b.
type scene struct {
	*controltest.World
	t *testing.T
}

func newScene(t *testing.T, edit func(*clusterpb.ServiceSpec)) scene {
	t.Helper()
	s := scene{controltest.New(t), t}
	s.AddNode("a")
	s.Put("web", func(web *clusterpb.ServiceSpec) { web.GetReplicated().Replicas = 4; edit(web) })
	s.pass(time.Second)
	s.AddNode("b")
	return s
}

func unchanged(*clusterpb.ServiceSpec) {}

func (s scene) settle() {
	s.Settle(fill.Controller(s.ID), restart.Controller(), Controller(s.ID), scheduler.Controller())
}

// pass advances the clock by d. Workers take one step per second.
func (s scene) pass(d time.Duration) {
	for range d / time.Second {
		s.settle()
		for t := range s.State.Tasks() {
			if next := controltest.Next(t, s.State.Node); next != t.GetStatus().GetState() {
				s.Observe(t, next)
			}
		}
		s.Now = s.Now.Add(time.Second)
	}
}

func (s scene) begin() {
	s.Apply(state.SetRebalanceStatus(s.Service("web"), &clusterpb.RebalanceStatus{Planned: 2}))
}

func (s scene) mover() *clusterpb.Task {
	s.settle()
	t, _ := s.State.Task(s.Service("web").GetRebalance().GetTaskId())
	return t
}

// expect checks the nodes of each slot's wanted tasks, newest first; ? means no node.
func (s scene) expect(want string) {
	s.t.Helper()
	s.settle()
	var got strings.Builder
	for _, sl := range slot.Group(s.State.TasksOf("web")) {
		for _, t := range sl.Wanted() {
			got.WriteString(cmp.Or(t.GetNodeId(), "?"))
		}
		got.WriteString(" ")
	}
	if strings.TrimSpace(got.String()) != want {
		s.t.Fatalf("slots are on %q, want %q; rebalance: %v", got.String(), want, s.Service("web").GetRebalance())
	}
}

func TestMovesOneTaskPerMonitorPeriod(t *testing.T) {
	s := newScene(t, unchanged)
	s.expect("a a a a")
	s.begin()
	s.pass(spec.DefaultMonitor - time.Second)
	s.expect("ba a a a")
	s.pass(time.Second)
	s.expect("b ba a a")
	s.pass(spec.DefaultMonitor)
	s.expect("b b a a")
	if r := s.Service("web").GetRebalance(); r.GetMoved() != 2 || r.GetEndedAt() == nil || r.GetErr() != "" {
		t.Errorf("rebalance status = %v, want finished without error after 2 moves", r)
	}
}

func TestStopFirst(t *testing.T) {
	s := newScene(t, func(web *clusterpb.ServiceSpec) {
		web.Update = &clusterpb.UpdateConfig{Order: clusterpb.UpdateConfig_ORDER_STOP_FIRST}
	})
	s.begin()
	s.expect("b a a a")
	if got := s.mover().GetDesired(); got != lifecycle.Ready {
		t.Errorf("the new task's desired state is %s while the old one runs, want ready", got)
	}
	s.pass(20 * time.Second)
	s.expect("b b a a")
}

func TestFailedMoveLeavesTheOldTask(t *testing.T) {
	for want, harm := range map[string]func(scene){
		"exit status 1":            func(s scene) { s.pass(time.Second); s.Observe(s.mover(), lifecycle.Failed) },
		"not ready: busy":          func(s scene) { s.pass(time.Second); s.Unready(s.mover()) },
		"exit status 3":            func(s scene) { s.Apply(state.ObserveTask(s.mover().GetId(), servicetest.Restarted(1))) },
		"no such image":            func(s scene) { s.Observe(s.mover(), lifecycle.Rejected) },
		"its node is down":         func(s scene) { s.settle(); s.SetNode("b", clusterpb.NodeStatus_STATE_DOWN) },
		"is not ready after 10m0s": func(s scene) { s.settle(); s.Now = s.Now.Add(time.Hour) },
		"the service was updated":  func(s scene) { s.settle(); s.Restart("web") },
		"not available":            func(s scene) { s.Turn(Controller(s.ID)); s.SetNode("b", clusterpb.NodeStatus_STATE_UNWELL) },
	} {
		t.Run(want, func(t *testing.T) {
			s := newScene(t, unchanged)
			s.begin()
			harm(s)
			s.expect("a a a a")
			if r := s.Service("web").GetRebalance(); r.GetEndedAt() == nil || !strings.Contains(r.GetErr(), want) {
				t.Errorf("rebalance status = %v, want finished with an error", r)
			}
		})
	}
}

func TestOldTaskFailsMeanwhile(t *testing.T) {
	s := newScene(t, unchanged)
	s.begin()
	old, _ := s.State.Task(s.mover().GetPredecessor())
	s.Observe(old, lifecycle.Failed)
	s.expect("b a a a")
	s.pass(20 * time.Second)
	s.expect("b b a a")
}

// TestDrainMayExceedMaxPerNode checks that a drain may exceed the per-node maximum by one, and that
// the maximum is restored afterwards.
func TestDrainMayExceedMaxPerNode(t *testing.T) {
	s := newScene(t, func(web *clusterpb.ServiceSpec) { web.Task.Placement = &clusterpb.Placement{MaxPerNode: 2} })
	set := func(a clusterpb.NodeSpec_Availability) {
		s.EditNode("b", func(n *clusterpb.NodeSpec) { n.Availability = a })
	}
	s.pass(time.Second)
	set(clusterpb.NodeSpec_AVAILABILITY_DRAIN)
	s.pass(2 * time.Second)
	s.expect("a a a ?b")
	set(clusterpb.NodeSpec_AVAILABILITY_ACTIVE)
	s.expect("ba a a b")
	s.Observe(s.mover(), lifecycle.Rejected)
	s.pass(backoff - time.Second)
	s.expect("a a a b")
	s.pass(10 * time.Second)
	s.expect("b a a b")
}
