package ca

import (
	"time"

	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/proto/jointoken"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rootca"
	"github.com/muster/muster/raftstore/state"
)

// Controller returns the controller that finishes a root rotation once every node has a certificate
// from the new root.
func Controller() *control.Controller {
	keys := func(s *state.State) []string {
		if s.Cluster().GetRootRotation() == nil {
			return nil
		}
		return []string{"root"}
	}
	return &control.Controller{
		Name: "root rotation",
		Keys: keys,
		KeysOf: func(s *state.State, ref state.Ref) []string {
			if ref.Kind != state.KindCluster && ref.Kind != state.KindNode {
				return nil
			}
			return keys(s)
		},
		Plan: func(s *state.State, _ string, _ time.Time) ([]*raftpb.Change, time.Duration) {
			if !rootca.MayFinish(s.Cluster(), s.Nodes()) {
				return nil, 0
			}
			return []*raftpb.Change{state.FinishRootRotation(jointoken.NewSecret(), jointoken.NewSecret())}, 0
		},
	}
}
