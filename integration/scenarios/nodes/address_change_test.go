package nodes

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// changeAddress gives a node a new address and makes the node announce it.
func changeAddress(ctx context.Context, t *testing.T, n *cluster.Node, r *nodepb.MoveNodeRequest) {
	t.Helper()
	n.Readdress(scenario.Elsewhere)
	resp, err := n.Local().MoveNode(ctx, r)
	if err != nil || resp.GetAddr() != n.ControlAddr() {
		t.Fatalf("move %s: got address %s, error %v", n.Name, resp.GetAddr(), err)
	}
}

// awaitNodeAddress waits until the node is ready at its address and no manager uses the old one.
func awaitNodeAddress(c *cluster.Cluster, n *cluster.Node) {
	c.Eventually(n.Name+" to be ready at "+n.ControlAddr(), func() bool {
		s, _ := c.State().Node(n.ID)
		if s.GetStatus().GetState() != clusterpb.NodeStatus_STATE_READY || s.GetDescription().GetControlAddr() != n.ControlAddr() {
			return false
		}
		return s.GetRole() == clusterpb.NodeRole_NODE_ROLE_WORKER || s.GetRaftAddr() == n.ControlAddr()
	})
}

// TestNodeChangesAddress checks that a host with a new address keeps its node identity, tasks, vote and
// leadership.
func TestNodeChangesAddress(t *testing.T) {
	for name, which := range map[string]func(*cluster.Cluster) *cluster.Node{
		"a worker":     func(c *cluster.Cluster) *cluster.Node { return c.Nodes["w1"] },
		"the leader":   func(c *cluster.Cluster) *cluster.Node { return c.Leader() },
		"a follower":   follower,
		"one, in vain": func(c *cluster.Cluster) *cluster.Node { return c.Nodes["w2"] },
	} {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
				c.CreateService("web", 2)
				c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
				before, n := scenario.IDs(c.Serving("web")), which(c)
				if name == "one, in vain" {
					_, err := n.Local().MoveNode(ctx, &nodepb.MoveNodeRequest{AdvertiseAddr: "192.0.2.78"})
					if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "192.0.2.78 is not assigned to an interface") {
						t.Errorf("move to an address that the host does not have: %v, want invalid argument", err)
					}
				} else {
					changeAddress(ctx, t, n, &nodepb.MoveNodeRequest{})
				}
				awaitNodeAddress(c, n)
				scenario.Scale(ctx, t, c, "web", 3)
				c.Eventually("three tasks", func() bool { return len(c.Serving("web")) == 3 })
				if !scenario.ContainsAll(scenario.IDs(c.Serving("web")), before...) {
					t.Error("tasks were restarted")
				}
				c.Crash(n)
				c.Restart(n)
				awaitNodeAddress(c, n)
				c.Eventually("three voters", func() bool { return voters(ctx, t, c) == 3 })
			})
		})
	}
}

func follower(c *cluster.Cluster) *cluster.Node {
	for _, name := range []string{"m1", "m2", "m3"} {
		if n := c.Nodes[name]; n != c.Leader() {
			return n
		}
	}
	return nil
}

// TestMoveFailsOutsideACluster checks that a move fails on a node that is not in a cluster.
func TestMoveFailsOutsideACluster(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		if _, err := c.Nodes["i1"].Local().MoveNode(ctx, &nodepb.MoveNodeRequest{}); !errdefs.IsFailedPrecondition(err) {
			t.Errorf("move of a node outside any cluster: %v, want failed precondition", err)
		}
	})
}

// TestNodeAnnouncesItsNewAddress checks that a manager announces its new address automatically.
func TestNodeAnnouncesItsNewAddress(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		m3 := c.Nodes["m3"]
		m3.Readdress(scenario.Elsewhere)
		awaitNodeAddress(c, m3)
		c.Eventually("three voters", func() bool { return voters(ctx, t, c) == 3 })
	})
}

// TestClonedNodeHalts checks that a cloned node neither becomes leader nor replaces the original, and that
// the clone can leave the cluster without removing the original.
func TestClonedNodeHalts(t *testing.T) {
	const wantErr = "this host has a copy of its state directory"
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, clone := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["i1"]
		begin := func(original *cluster.Node, order ...*cluster.Node) {
			clone.CopyFrom(original)
			for _, n := range order {
				c.Restart(n)
			}
		}
		leave := func(original *cluster.Node) {
			o.Run(clone, "swarm leave", 1, wantErr)
			o.Run(clone, "swarm leave --force", 0, "")
			awaitNodeAddress(c, original)
		}
		for _, original := range []*cluster.Node{m1, c.Nodes["w1"]} {
			begin(original, original, clone)
			o.Run(clone, "service create -d nginx", 1, wantErr)
			o.Run(m1, "events --since 1h --until 0s", 0, "node copied "+original.ID[:8])
			c.StopGracefully(original)
			o.RestartAndExpectState(clone.Name, "error")
			c.Restart(original)
			leave(original)

			// A clone that starts while the original is down detects the original later: at the clone's next check, or
			// when it receives a request.
			begin(original, clone, original)
			time.Sleep(16 * time.Second)
			o.Run(clone, "service create -d nginx", 1, wantErr)
			begin(original, clone, original)
			o.Run(clone, "swarm move", 1, wantErr)
			leave(original)
		}
	})
}
