package task

import (
	"context"

	"github.com/muster/muster/manager/api/lookup"
	"github.com/muster/muster/manager/api/once"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// RestartTask starts the replacement of one task. The rebalancer carries out the replacement.
func (s *Server) RestartTask(ctx context.Context, r *controlpb.RestartTaskRequest) (*controlpb.RestartTaskResponse, error) {
	serviceID, err := once.Write[string]{Answer: once.ID, Decide: func(st *state.State) (*raftpb.Change, error) {
		t, err := lookup.Task(st, r.GetTask())
		if err != nil {
			return nil, err
		}
		svc, _ := st.Service(t.GetServiceId())
		if err := rollout.CheckRestart(svc, t); err != nil {
			return nil, err
		}
		return state.SetRebalanceStatus(svc, &clusterpb.RebalanceStatus{Planned: 1, Restart: t.GetId()}), nil
	}}.Do(ctx, s.Store)
	if err != nil {
		return nil, err
	}
	return &controlpb.RestartTaskResponse{ServiceId: serviceID}, nil
}
