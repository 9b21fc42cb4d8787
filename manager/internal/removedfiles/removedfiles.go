// Package removedfiles deletes the content of a removed secret or config once no task and no service history uses it.
package removedfiles

import (
	"time"

	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// Controller returns the controller. It has one key, because the state no longer shows which secrets and configs a
// deleted service or task has used.
func Controller() *control.Controller {
	return &control.Controller{
		Name: "removed-files",
		Keys: keys,
		KeysOf: func(s *state.State, ref state.Ref) []string {
			if !mayRelease(s, ref) {
				return nil
			}
			return keys(s)
		},
		Plan: func(s *state.State, _ string, _ time.Time) (changes []*raftpb.Change, _ time.Duration) {
			for f := range state.UnusedRemovedFiles(s) {
				changes = append(changes, state.RetireFile(f.GetId()))
			}
			return changes, 0
		},
	}
}

func keys(s *state.State) []string {
	if !state.HasRemovedFiles(s) {
		return nil
	}
	return []string{""}
}

// mayRelease reports whether the change of an object can leave a secret or config unused.
func mayRelease(s *state.State, ref state.Ref) bool {
	if ref.Kind != state.KindTask {
		return ref.Kind == state.KindService
	}
	if !state.HasRemovedFiles(s) { // the usual case, which is cheaper than the lookup of the task
		return false
	}
	t, exists := s.Task(ref.ID)
	return !exists || lifecycle.Ended(t.GetStatus().GetState())
}
