package release

import (
	"time"

	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/manager/control"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Controller returns the controller that removes the prerequisites that are met. Its keys are the services that have any.
func Controller() *control.Controller {
	return &control.Controller{
		Name: "prerequisites",
		Keys: waitingServices,
		KeysOf: func(st *state.State, ref state.Ref) []string {
			if ref.Kind != state.KindService {
				return nil
			}
			return waitingServices(st)
		},
		Plan: func(st *state.State, id string, _ time.Time) ([]*raftpb.Change, time.Duration) {
			svc, _ := st.Service(id)
			if met := order.Met(svc, st); len(met) > 0 {
				return []*raftpb.Change{state.ClearPrerequisites(svc, met)}, 0
			}
			return nil, 0
		},
	}
}

func waitingServices(st *state.State) (ids []string) {
	for svc := range state.WaitingServices(st) {
		ids = append(ids, svc.GetId())
	}
	return ids
}
