// Package stacks completes a stack prune or removal. It removes networks, secrets, configs and volumes once the tasks
// that used them have stopped. The pending work is stored in the stack's record, so a new leader resumes the work.
package stacks

import (
	"iter"
	"time"

	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Controller returns the controller of stacks. Its keys are their names.
func Controller() *control.Controller {
	return &control.Controller{
		Name:   "stacks",
		Keys:   func(s *state.State) []string { return names(state.Stacks(s)) },
		KeysOf: keysOf,
		Plan: func(s *state.State, name string, _ time.Time) ([]*raftpb.Change, time.Duration) {
			if due, _ := state.TrySweep(s, name); due {
				return []*raftpb.Change{state.SweepStack(name)}, 0
			}
			return nil, 0
		},
	}
}

// keysOf returns the stacks to reconcile after ref changes. If ref is a deleted service, network, secret or config, it
// returns all stacks, because the deletion may have left a stack empty. Any other change affects only stacks with
// pending removals, and usually there are none.
func keysOf(s *state.State, ref state.Ref) []string {
	exists := true
	switch ref.Kind {
	case state.KindService:
		_, exists = s.Service(ref.ID)
	case state.KindNetwork:
		_, exists = s.Network(ref.ID)
	case state.KindFile:
		_, exists = s.File(ref.ID)
	default:
	}
	if !exists {
		return names(state.Stacks(s))
	}
	return names(state.RetiringStacks(s))
}

func names(all iter.Seq[*clusterpb.Stack]) (list []string) {
	for s := range all {
		list = append(list, s.GetId())
	}
	return list
}
