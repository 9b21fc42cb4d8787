package state_test

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestPauseGolden(t *testing.T) {
	created := &clusterpb.Service{Id: "web", Version: 1}
	s := restoreGolden(t, "pause", commands([][]*raftpb.Change{
		{state.PutService(&raftpb.PutService{Id: "web", Spec: &clusterpb.ServiceSpec{Name: "web"}})},
		{state.PauseService(created, true)},
		{state.PauseService(created, false)}, // stale version
		{state.PutService(&raftpb.PutService{Id: "web", Version: 2, Spec: &clusterpb.ServiceSpec{Name: "web"}, Restarts: 1})},
	}))
	if svc, _ := s.Service("web"); !svc.GetPausedToZero() || svc.GetUpdate().GetState() != clusterpb.UpdateStatus_STATE_COMPLETED {
		t.Errorf("service is %v, want it paused with its update completed", svc)
	}
}
