package service

import (
	"testing"
	"time"

	"github.com/muster/muster/internal/kube/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestRebalanceMovesNoBarePod(t *testing.T) {
	s := &Server{Moves: func(*state.State, *clusterpb.Service, int, time.Time) []*controlpb.PlannedMove {
		return []*controlpb.PlannedMove{{}}
	}}
	for owner, want := range map[string]int{"pods/web": 0, "deployments/web": 1} {
		owned := &clusterpb.ServiceSpec{Name: "web", Labels: map[string]string{kubename.OwnerLabel: owner}}
		spec.SetReplicas(owned, 1)
		got, err := s.planRebalance(storetest.State(t, state.PutService(&raftpb.PutService{Id: "web", Spec: owned})), "web")
		if err != nil || len(got.GetPlan()) != want {
			t.Errorf("%s: got %v and error %v, want %d moves", owner, got.GetPlan(), err, want)
		}
	}
}
