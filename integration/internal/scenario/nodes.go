package scenario

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/raftstore/state"
)

// Short names for a node's availability and state.
const (
	Drain = clusterpb.NodeSpec_AVAILABILITY_DRAIN
	Ready = clusterpb.NodeStatus_STATE_READY
)

// NodeCores is the number of cores on each node.
const NodeCores = 64

// LossTime is the time allowed to replace the tasks of a lost node: its lease, plus half a second
// to schedule and start them.
const LossTime = 3500 * time.Millisecond

// Elsewhere is an address that no host of the cluster has.
var Elsewhere = netip.MustParseAddr("192.0.2.77")

// NodeIn returns a node's record in a state, or nil.
func NodeIn(s *state.State, n *cluster.Node) *clusterpb.Node {
	found, _ := s.Node(n.ID)
	return found
}

// NodesOf lists the nodes in m1's state.
func NodesOf(c *cluster.Cluster) (list []string) {
	for n := range c.StateOn(c.Nodes["m1"]).Nodes() {
		list = append(list, n.GetId())
	}
	return list
}

// SetAvailability sets a node's availability.
func SetAvailability(ctx context.Context, t *testing.T, c *cluster.Cluster, node string, a clusterpb.NodeSpec_Availability) {
	t.Helper()
	_, err := controlpb.NewNodeServiceClient(c.Control()).UpdateNode(ctx, &controlpb.UpdateNodeRequest{Node: node, Spec: &clusterpb.NodeSpec{Availability: a}})
	if err != nil {
		t.Fatal(err)
	}
}
