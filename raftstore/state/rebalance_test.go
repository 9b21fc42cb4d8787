package state_test

import (
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestRebalanceAndPreemptionGolden(t *testing.T) {
	begin := state.SetRebalanceStatus(&clusterpb.Service{Id: "s"}, &clusterpb.RebalanceStatus{Planned: 2, TaskId: "t"})
	s := restoreGolden(t, "rebalance", commands([][]*raftpb.Change{
		{state.PutService(&raftpb.PutService{Id: "s", Spec: &clusterpb.ServiceSpec{Name: "web", Priority: -1, PreemptionBudget: new(uint32(1))}})},
		{begin, state.CreateTask(&clusterpb.Task{Id: "t", ServiceId: "s", Slot: 1, Desired: lifecycle.Running, MoveTo: "n"})},
		{state.PreemptTask("t", "urgent", "preempted")},
	}))
	svc, _ := s.Service("s")
	if r := svc.GetRebalance(); r.GetPlanned() != 2 || r.GetVersion() <= svc.GetVersion() {
		t.Errorf("rebalance %v at service version %d, want 2 planned and the service version unchanged", r, svc.GetVersion())
	}
	if task, _ := s.Task("t"); task.GetDesired() != lifecycle.Shutdown || task.GetPreemptedBy() != "urgent" {
		t.Errorf("the victim is %v", task)
	}
	if _, err := storetest.TryAt(s, s.Time, begin); !errdefs.IsConflict(err) {
		t.Errorf("a status based on an older version: %v, want a conflict", err)
	}
}
