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
		Keys: func(st *state.State) []string { return waitingFor(st, "") },
		KeysOf: func(st *state.State, ref state.Ref) []string {
			if ref.Kind != state.KindService {
				return nil
			}
			keys := waitingFor(st, ref.ID)
			if svc, _ := st.Service(ref.ID); svc.GetPrerequisites() != nil {
				keys = append(keys, ref.ID)
			}
			return keys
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

func waitingFor(st *state.State, id string) (ids []string) {
	for svc := range state.WaitingServices(st, id) {
		ids = append(ids, svc.GetId())
	}
	return ids
}
