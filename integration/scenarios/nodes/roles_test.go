package nodes

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore/state"
)

func TestPromoteAndDemote(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, w1, w2 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w1"], c.Nodes["w2"]
		c.CreateService("web", 3)
		c.Eventually("three tasks", func() bool { return len(c.Serving("web")) == 3 })
		o.Run(m1, "node demote m1", 1, "without m1, the cluster would have no manager")
		o.Run(m1, "swarm leader transfer", 1, "m1 is the only manager")
		o.Run(m1, "swarm leader transfer w1", 1, `run "muster node promote w1" first`)
		o.Run(m1, "node promote w1 nobody", 1, "nobody")
		o.AwaitVoters("m1")

		o.Run(m1, "node promote -d w1 w2", 0, "w2 is becoming a manager")
		o.AwaitVoters("m1", "w1", "w2")
		o.Run(w2, "node promote w1", 0, "already a manager")
		o.Run(w2, "swarm leader transfer w1", 0, "w1 is the leader")
		o.Run(w1, "node demote w1 m1", 0, "Manager m1 demoted in the swarm.\nManager w1 demoted")
		o.Run(w1, "node ls", 1, "this node is a worker")
		o.AwaitVoters("w2")

		o.Run(w2, "node promote -d m1", 0, "")
		cluster.CrashWhen(m1, func(st *state.State) bool { // crash m1 as it restarts with its new certificate
			n, _ := st.Node(m1.ID)
			return !lifecycle.Connected(n)
		})
		c.Restart(m1)
		o.AwaitVoters("m1", "w2")

		// Reverse a role change at different points in its progress.
		for _, pause := range []time.Duration{0, 20 * time.Millisecond, 60 * time.Millisecond} {
			for _, verb := range []string{"demote", "promote", "demote"} {
				o.Run(w2, "node "+verb+" -d m1", 0, "")
				time.Sleep(pause)
			}
			o.Run(w2, "node update --role manager m1", 0, "m1")
			o.AwaitVoters("m1", "w2")
		}
		if n := scenario.ContainerStarts(c); n != 3 || len(c.Serving("web")) != 3 {
			t.Errorf("%d containers were started and %d are serving, want only the original three", n, len(c.Serving("web")))
		}
	})
}

// TestRoleChangesPreserveQuorum checks that a manager that has just died does not count toward the
// quorum when a role change is validated.
func TestRoleChangesPreserveQuorum(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, m2, m3 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["m2"], c.Nodes["m3"]
		const advice = `not a quorum: first bring back m3, or run "muster node demote m3"`
		c.PowerOff(m3)
		o.Run(m1, "node rm --force m2", 1, advice)
		o.Run(m1, "node demote m2", 1, advice)
		o.Run(m2, "swarm leave", 1, advice+"\n")
		o.Run(m1, "swarm leader transfer m3", 1, "m3 cannot become the leader")
		o.Run(m1, "swarm leader transfer", 0, "m2 is the leader")
		o.Run(m1, "node demote m2 m3", 0, "Manager m3 demoted in the swarm.\nManager m2 demoted")
		o.Run(m1, "node promote m3", 1, "m3 is down")
		c.Restart(m3)
		o.AwaitVoters("m1")
	})
}

func TestDeadManagers(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, m3, w1 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["m3"], c.Nodes["w1"]
		// A manager that missed a promotion accepts the promoted node as its leader, even though its own state still
		// lists that node as a worker.
		c.Isolate(m3)
		o.Run(m1, "node promote w1", 0, "promoted")
		o.Run(m1, "swarm leader transfer w1", 0, "w1 is the leader")
		o.Run(m1, "swarm update --dead-manager-timeout 10s", 0, "")
		c.Heal()
		c.Eventually("m3 to catch up", func() bool { return c.StateOn(m3).Index == c.StateOn(w1).Index })

		c.PowerOff(m3)
		o.AwaitVoters("m1", "m2", "w1")
		c.Restart(m3)
		o.AwaitVoters("m1", "m2", "m3", "w1")

		o.Run(m1, "node update --role worker --label-add muster.spare=true w1", 0, "")
		o.Run(m1, "swarm update --auto-promote", 0, "")
		c.PowerOff(m3)
		o.AwaitVoters("m1", "m2", "w1")
		c.Restart(m3)
		c.Eventually("m3 to be the spare", func() bool {
			n, _ := c.State().Node(m3.ID)
			return role.Spare(n)
		})
	})
}

func TestSwarmHealthCommand(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, m2, m3 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["m2"], c.Nodes["m3"]
		o.Run(m2, "swarm health", 0, "1 more may fail.\nThe cluster is healthy.")
		o.Run(c.Nodes["w1"], "swarm health", 1, "run the command on a manager")
		c.PowerOff(m3)
		o.Run(m2, "swarm health --format json", 1, `"Severity":"error","Check":"manager","NodeID":"`+m3.ID)
		c.Crash(m1)
		c.Crash(m2)
		c.Restart(m2)
		o.Run(m2, "swarm health", 1, "error: no quorum: m2 finds 1 of 3 managers working")
	})
}

// TestPromotionOfAnUnreachableNode checks that the promotion reports why the node is not a voter,
// and that quorum is kept.
func TestPromotionOfAnUnreachableNode(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 2, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, m2, i1 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["m2"], c.Nodes["i1"]
		present, err1 := m1.Credentials()
		former, err2 := m2.Credentials()
		joined := i1.Join(ctx, &nodepb.JoinClusterRequest{Token: c.Tokens.Worker, AdvertiseAddr: scenario.Elsewhere.String(), DataPathAddr: "eth0", SkipPathCheck: true})
		if err := errors.Join(err1, err2, joined); err != nil {
			t.Fatal(err)
		}
		o.Run(m1, "node demote m2", 0, "demoted")
		o.Run(m1, "node promote --timeout 20s i1", 5, "the leader cannot reach the new manager at 192.0.2.77:2377")
		if m2.DialRaft(ctx, i1, former) || !m1.DialRaft(ctx, i1, present) {
			t.Error("a manager with an empty log must accept raft connections from current managers and reject former ones")
		}
		o.Run(m1, "node demote i1", 0, "demoted")
		o.AwaitVoters("m1")
	})
}
