package network

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/raftstore/storetest"
)

func TestShortEndpointIDsAreUnique(t *testing.T) {
	// endpoint returns an endpoint whose ID shares a prefix with the stored endpoint's ID. The argument is the length
	// of the prefix.
	endpoint := func(shared int) *clusterpb.NodeEndpoint {
		id := strings.Repeat("a", shared) + strings.Repeat("b", 64-shared)
		return &clusterpb.NodeEndpoint{Id: id, ContainerId: id, NetworkId: "ov", Names: []string{"app"}}
	}
	st := storetest.State(t, state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: format.Third}),
		state.PutNode(&raftpb.PutNode{Id: "n1"}), storetest.Network("ov", "ov", "10.7.0.0/24"), state.PutEndpoint("n1", endpoint(64)))
	n, _ := st.Network("ov")
	if err := validateEndpoint(st, endpoint(12), n); !errdefs.IsAlreadyExists(err) {
		t.Errorf("the same short ID: %v, want AlreadyExists", err)
	}
	for _, shared := range []int{11, 64} {
		if err := validateEndpoint(st, endpoint(shared), n); err != nil {
			t.Errorf("%d shared digits: %v", shared, err)
		}
	}
}
