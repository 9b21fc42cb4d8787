package state_test

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

func TestRootRotationWaitsForEveryNode(t *testing.T) {
	trusts := func(nodeID, roots string) *raftpb.Change {
		return state.ObserveNode(&raftpb.ObserveNode{Id: nodeID, Description: &clusterpb.NodeDescription{TrustedRoots: []byte(roots)}})
	}
	s := restoreGolden(t, "rotation", commands([][]*raftpb.Change{
		{cluster(), node("n1"), node("n2")},
		{state.StartRootRotation(&raftpb.StartRootRotation{
			Version: 1, RootCaKey: []byte("next key"), Rotation: &clusterpb.RootRotation{RootCa: []byte("next"), CrossSigned: []byte("cross")},
		})},
		{trusts("n1", "canext"), trusts("n2", "ca")},
		{state.FinishRootRotation("too", "early")},
		{trusts("n2", "canext")},
		{state.FinishRootRotation("w2", "m2")},
	}))
	if c := s.Cluster(); string(c.GetRootCa()) != "next" || c.GetRootRotation() != nil || len(c.GetCrossSigned()) != 1 {
		t.Errorf("the cluster is %v", c)
	}
	k := s.Secrets()
	if string(k.GetRootCaKey()) != "next key" || k.GetNextRootCaKey() != nil || k.GetWorkerSecret() != "w2" || k.GetManagerSecret() != "m2" {
		t.Errorf("the root's key is %q, the next %q; the secrets are %q and %q", k.GetRootCaKey(), k.GetNextRootCaKey(), k.GetWorkerSecret(), k.GetManagerSecret())
	}
}
