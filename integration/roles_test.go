package integration_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore/state"
)

// operator runs commands that change the set of managers and checks the results.
type operator struct{ *cluster.Cluster }

// run runs a command and checks its exit status, and that its output contains the given text.
func (o operator) run(on *cluster.Node, line string, status int, text string) {
	o.T().Helper()
	if got := on.Muster(o.T().Context(), strings.Fields(line)...); got.Status != status || !strings.Contains(got.Out+got.Err, text) {
		o.T().Fatalf("%s on %s: %+v, want status %d and %q", line, on.Name, got, status, text)
	}
}

// awaitVoters waits until exactly these nodes are voters and no other live node runs a manager.
func (o operator) awaitVoters(names ...string) {
	o.T().Helper()
	o.Eventually(fmt.Sprint("the voters to be ", names), func() bool {
		st := o.State()
		for name, n := range o.Nodes {
			known, _ := st.Node(n.ID)
			want := slices.Contains(names, name)
			if role.Votes(known) != want || o.Up(n) && (role.Pending(known) != "" || (o.StateOn(n) != nil) != want) {
				return false
			}
		}
		return true
	})
}

func TestPromoteAndDemote(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, w1, w2 := operator{c}, c.Nodes["m1"], c.Nodes["w1"], c.Nodes["w2"]
		c.CreateService("web", 3)
		c.Eventually("three tasks", func() bool { return len(c.Serving("web")) == 3 })
		o.run(m1, "node demote m1", 1, "without m1, the cluster would have no manager")
		o.run(m1, "swarm leader transfer", 1, "m1 is the only manager")
		o.run(m1, "swarm leader transfer w1", 1, `run "muster node promote w1" first`)
		o.run(m1, "node promote w1 nobody", 1, "nobody")
		o.awaitVoters("m1")

		o.run(m1, "node promote -d w1 w2", 0, "w2 is becoming a manager")
		o.awaitVoters("m1", "w1", "w2")
		o.run(w2, "node promote w1", 0, "already a manager")
		o.run(w2, "swarm leader transfer w1", 0, "w1 is the leader")
		o.run(w1, "node demote w1 m1", 0, "Manager m1 demoted in the swarm.\nManager w1 demoted")
		o.run(w1, "node ls", 1, "this node is a worker")
		o.awaitVoters("w2")

		o.run(w2, "node promote -d m1", 0, "")
		cluster.CrashWhen(m1, func(st *state.State) bool { // crash m1 as it restarts with its new certificate
			n, _ := st.Node(m1.ID)
			return !lifecycle.Connected(n)
		})
		c.Restart(m1)
		o.awaitVoters("m1", "w2")

		// Reverse a role change at different points in its progress.
		for _, pause := range []time.Duration{0, 20 * time.Millisecond, 60 * time.Millisecond} {
			for _, verb := range []string{"demote", "promote", "demote"} {
				o.run(w2, "node "+verb+" -d m1", 0, "")
				time.Sleep(pause)
			}
			o.run(w2, "node update --role manager m1", 0, "m1")
			o.awaitVoters("m1", "w2")
		}
		if n := containerStarts(c); n != 3 || len(c.Serving("web")) != 3 {
			t.Errorf("%d containers were started and %d are serving, want only the original three", n, len(c.Serving("web")))
		}
	})
}

// TestRoleChangesPreserveQuorum checks that a manager that has just died does not count toward the
// quorum when a role change is validated.
func TestRoleChangesPreserveQuorum(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, m2, m3 := operator{c}, c.Nodes["m1"], c.Nodes["m2"], c.Nodes["m3"]
		const advice = `not a quorum: first bring back m3, or run "muster node demote m3"`
		c.PowerOff(m3)
		o.run(m1, "node rm --force m2", 1, advice)
		o.run(m1, "node demote m2", 1, advice)
		o.run(m2, "swarm leave", 1, advice+"\n")
		o.run(m1, "swarm leader transfer m3", 1, "m3 cannot become the leader")
		o.run(m1, "swarm leader transfer", 0, "m2 is the leader")
		o.run(m1, "node demote m2 m3", 0, "Manager m3 demoted in the swarm.\nManager m2 demoted")
		o.run(m1, "node promote m3", 1, "m3 is down")
		c.Restart(m3)
		o.awaitVoters("m1")
	})
}

// TestRoleChangeSurvivesCrashes kills the node, and then the leader, after each step.
func TestRoleChangeSurvivesCrashes(t *testing.T) {
	needs.Long(t)
	steps := []func(n *clusterpb.Node, to clusterpb.NodeRole) bool{
		func(n *clusterpb.Node, to clusterpb.NodeRole) bool { return role.Desired(n) == to },
		func(n *clusterpb.Node, to clusterpb.NodeRole) bool { return n.GetRole() == to },
		func(n *clusterpb.Node, to clusterpb.NodeRole) bool {
			return n.GetRole() == to && !lifecycle.Connected(n)
		},
	}
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, w1 := operator{c}, c.Nodes["w1"]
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
				o.awaitVoters("m1", "m2", "m3", "w1")
				change(role.Worker, victim(), step)
				o.awaitVoters("m1", "m2", "m3")
			}
		}
	})
}

func TestDeadManagers(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, m3, w1 := operator{c}, c.Nodes["m1"], c.Nodes["m3"], c.Nodes["w1"]
		// A manager that missed a promotion accepts the promoted node as its leader, even though its own state still
		// lists that node as a worker.
		c.Isolate(m3)
		o.run(m1, "node promote w1", 0, "promoted")
		o.run(m1, "swarm leader transfer w1", 0, "w1 is the leader")
		o.run(m1, "swarm update --dead-manager-timeout 10s", 0, "")
		c.Heal()
		c.Eventually("m3 to catch up", func() bool { return c.StateOn(m3).Index == c.StateOn(w1).Index })

		c.PowerOff(m3)
		o.awaitVoters("m1", "m2", "w1")
		c.Restart(m3)
		o.awaitVoters("m1", "m2", "m3", "w1")

		o.run(m1, "node update --role worker --label-add muster.spare=true w1", 0, "")
		o.run(m1, "swarm update --auto-promote", 0, "")
		c.PowerOff(m3)
		o.awaitVoters("m1", "m2", "w1")
		c.Restart(m3)
		c.Eventually("m3 to be the spare", func() bool {
			n, _ := c.State().Node(m3.ID)
			return role.Spare(n)
		})
	})
}

func TestSwarmHealthCommand(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, m2, m3 := operator{c}, c.Nodes["m1"], c.Nodes["m2"], c.Nodes["m3"]
		o.run(m2, "swarm health", 0, "1 more may fail.\nThe cluster is healthy.")
		o.run(c.Nodes["w1"], "swarm health", 1, "run the command on a manager")
		c.PowerOff(m3)
		o.run(m2, "swarm health --format json", 1, `"Severity":"error","Check":"manager","NodeID":"`+m3.ID)
		c.Crash(m1)
		c.Crash(m2)
		c.Restart(m2)
		o.run(m2, "swarm health", 1, "error: no quorum: m2 finds 1 of 3 managers working")
	})
}

// TestPromotionOfAnUnreachableNode checks that the promotion reports why the node is not a voter,
// and that quorum is kept.
func TestPromotionOfAnUnreachableNode(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 2, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, m2, i1 := operator{c}, c.Nodes["m1"], c.Nodes["m2"], c.Nodes["i1"]
		present, err1 := m1.Credentials()
		former, err2 := m2.Credentials()
		joined := i1.Join(ctx, &nodepb.JoinClusterRequest{Token: c.Tokens.Worker, AdvertiseAddr: elsewhere.String(), DataPathAddr: "eth0", SkipPathCheck: true})
		if err := errors.Join(err1, err2, joined); err != nil {
			t.Fatal(err)
		}
		o.run(m1, "node demote m2", 0, "demoted")
		o.run(m1, "node promote --timeout 20s i1", 5, "the leader cannot reach the new manager at 192.0.2.77:2377")
		if m2.DialRaft(ctx, i1, former) || !m1.DialRaft(ctx, i1, present) {
			t.Error("a manager with an empty log must accept raft connections from current managers and reject former ones")
		}
		o.run(m1, "node demote i1", 0, "demoted")
		o.awaitVoters("m1")
	})
}
