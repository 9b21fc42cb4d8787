package swarm

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

func TestRotationReportsPendingNodes(t *testing.T) {
	node := func(name, roots string) *controlpb.NodeView {
		return &controlpb.NodeView{Node: &clusterpb.Node{
			Description: &clusterpb.NodeDescription{Hostname: name, TrustedRoots: []byte(roots)},
			Status:      &clusterpb.NodeStatus{State: clusterpb.NodeStatus_STATE_READY},
		}}
	}
	c := &clusterpb.Cluster{RootCa: []byte("A"), RootRotation: &clusterpb.RootRotation{RootCa: []byte("B")}}
	got := progressOf(c, []*controlpb.NodeView{node("m1", "AB"), node("w1", "A"), node("w2", "")}).String()
	if want := "new certificates: 1/3 nodes; waiting for w1, w2 (version too old: upgrade it)"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
