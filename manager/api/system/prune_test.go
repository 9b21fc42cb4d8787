package system

import (
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/manager/api/apitest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	raftpb "github.com/muster/muster/proto/raft/v1"
	systempb "github.com/muster/muster/proto/system/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

// TestPruneRechecksUsage checks that prune rechecks each object, because an object may have come into use since the
// client listed it.
func TestPruneRechecksUsage(t *testing.T) {
	holder := func(name string, s clusterpb.NodeStatus_State, images ...*clusterpb.NodeImage) []*raftpb.Change {
		return []*raftpb.Change{
			state.PutNode(&raftpb.PutNode{Id: name, Role: clusterpb.NodeRole_NODE_ROLE_WORKER}),
			state.ObserveNode(&raftpb.ObserveNode{Id: name, Status: &clusterpb.NodeStatus{State: s}, Images: &raftpb.NodeImages{Images: images}}),
		}
	}
	copyOf := func(digest string) *clusterpb.NodeImage {
		return &clusterpb.NodeImage{Name: "app@sha256:" + strings.Repeat("0", 64), Digest: digest, Loaded: true}
	}
	original := func(digest string) *clusterpb.NodeImage {
		return &clusterpb.NodeImage{Name: "app:1", Digest: digest, Loaded: true, TaggedAt: 1}
	}
	web := func(version uint64, networks ...string) *raftpb.Change {
		return state.PutService(&raftpb.PutService{Id: "web", Version: version, Spec: &clusterpb.ServiceSpec{
			Name: "web", Task: &clusterpb.TaskSpec{Networks: storetest.Networks(networks...)},
		}})
	}
	store := apitest.New(t, slices.Concat(
		[]*raftpb.Change{
			state.CreateCluster(&raftpb.CreateCluster{Id: "c"}), storetest.Ingress("10.0.0.0/24"),
			storetest.Network("former", "former", "10.1.0.0/24"), web(0, "former"),
		},
		holder("a", clusterpb.NodeStatus_STATE_READY, copyOf("named"), copyOf("stranded"), copyOf("spare")),
		holder("b", clusterpb.NodeStatus_STATE_READY, original("spare")),
		holder("c", clusterpb.NodeStatus_STATE_DOWN, original("stranded"), copyOf("spare")),
	)...)
	svc, _ := store.State().Service("web")
	store.Commit(web(svc.GetVersion()))
	s := &Server{Store: store, NamedImages: func(*state.State) map[string]bool { return map[string]bool{"named": true} }}
	for name, kind := range map[string]systempb.Kind{
		"named": systempb.Kind_KIND_IMAGE, "stranded": systempb.Kind_KIND_IMAGE,
		"former": systempb.Kind_KIND_NETWORK, network.Ingress: systempb.Kind_KIND_NETWORK,
	} {
		if _, err := s.PruneItem(t.Context(), &systempb.PruneItemRequest{Kind: kind, Id: name, Tagged: true}); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("prune %s: %v, want it rejected", name, err)
		}
	}
	_, err := s.PruneItem(t.Context(), &systempb.PruneItemRequest{Kind: systempb.Kind_KIND_IMAGE, Id: "spare"})
	if !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "tagged app:1 on node b") {
		t.Errorf("pruning an image that is tagged on one node: %v", err)
	}
	if nodes := holders(store.State(), "spare"); len(nodes) != 2 || nodes[0].GetId() != "b" {
		t.Errorf("the image is removed from %v, want b and then a", nodes)
	}
}
