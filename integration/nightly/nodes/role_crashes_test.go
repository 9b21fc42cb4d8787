package nodes

import (
	"context"
	"sync"
	"testing"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore/state"
)

// TestRoleChangeSurvivesCrashes kills the node, and then the leader, after each step.
func TestRoleChangeSurvivesCrashes(t *testing.T) {
	steps := []func(n *clusterpb.Node, to clusterpb.NodeRole) bool{
		func(n *clusterpb.Node, to clusterpb.NodeRole) bool { return role.Desired(n) == to },
		func(n *clusterpb.Node, to clusterpb.NodeRole) bool { return n.GetRole() == to },
		func(n *clusterpb.Node, to clusterpb.NodeRole) bool {
			return n.GetRole() == to && !lifecycle.Connected(n)
		},
	}
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, w1 := scenario.Operator{Cluster: c}, c.Nodes["w1"]
		change := func(to clusterpb.NodeRole, victim *cluster.Node, step int) {
			var wg sync.WaitGroup
			wg.Go(func() {
				request := &controlpb.UpdateNodeRequest{Node: w1.ID, Spec: &clusterpb.NodeSpec{Role: to}}
				if _, err := controlpb.NewNodeServiceClient(c.Control()).UpdateNode(ctx, request); err != nil {
					t.Error(err)
				}
			})
			cluster.CrashWhen(victim, func(st *state.State) bool {
				n, _ := st.Node(w1.ID)
				return steps[step](n, to)
			})
			wg.Wait()
			c.Restart(victim)
		}
		for step := range steps {
			for _, victim := range []func() *cluster.Node{func() *cluster.Node { return w1 }, c.Leader} {
				change(role.Manager, victim(), step)
				o.AwaitVoters("m1", "m2", "m3", "w1")
				change(role.Worker, victim(), step)
				o.AwaitVoters("m1", "m2", "m3")
			}
		}
	})
}
