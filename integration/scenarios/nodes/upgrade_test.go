package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/format"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
)

// runUpgrade runs "swarm upgrade" on m1 and restarts each daemon that requests a restart. It calls the
// stopped callback while the daemon is down. It returns the nodes' names in restart order.
func runUpgrade(ctx context.Context, c *cluster.Cluster, stopped func(*cluster.Node) (start bool), args ...string) (out cluster.Output, order []string) {
	done := make(chan cluster.Output)
	go func() {
		done <- c.Nodes["m1"].Muster(ctx, append([]string{"swarm", "upgrade", "--monitor=1s", "--timeout=12s"}, args...)...)
	}()
	for {
		select {
		case out = <-done:
			return out, order
		case <-time.After(100 * time.Millisecond):
		}
		for _, n := range c.Nodes {
			if !n.Program.RestartAsked.Swap(false) {
				continue
			}
			if c.Leader() == n {
				c.T().Errorf("%s was restarted while it was the leader", n.Name)
			}
			order = append(order, n.Name)
			if c.StopGracefully(n); stopped(n) {
				c.Restart(n)
			}
		}
	}
}

func TestUpgradeStopsAndContinues(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		t, m1, m3, w1 := c.T(), c.Nodes["m1"], c.Nodes["m3"], c.Nodes["w1"]
		for _, line := range []string{
			"node update --availability active m1",
			"node update --availability active m2",
			"service create -q --name web --replicas 5 --update-monitor 0s nginx",
			"service create -q --name pinned --constraint node.hostname==w2 --update-monitor 0s nginx",
			"service create -q --name db --constraint node.hostname==m2 --mount src=data,dst=/data --update-monitor 0s nginx",
			"node update --availability pause m3",
		} {
			if out := m1.Muster(ctx, strings.Fields(line)...); out.Status != 0 {
				t.Fatalf("%s: %+v", line, out)
			}
		}
		stopped := func(*cluster.Node) bool { return false }
		upgrade := func(ctx context.Context, args string, status int, text string, restarts ...string) {
			t.Helper()
			out, order := runUpgrade(ctx, c, stopped, strings.Fields(args)...)
			if out.Status != status || !strings.Contains(out.Out+out.Err, text) || !slices.Equal(order, restarts) {
				t.Fatalf("upgrade %s restarted %v: %+v\nwant %v, status %d and %q", args, order, out, restarts, status, text)
			}
		}

		m1.Program.Install("0.9.0", format.First)
		upgrade(ctx, "", 1, "version 0.9.0 reads only up to format 1")
		m1.Program.Install("2.0.0", format.Newest)
		upgrade(ctx, "", 1, "node w1 is blocked: it has version test installed")
		c.StopGracefully(m3)
		upgrade(ctx, "m1", 1, "the cluster is not healthy")
		c.Restart(m3)
		for _, n := range c.Nodes {
			n.Program.Install("2.0.0", format.Newest)
		}
		c.Eventually("m3 to be back", func() bool { return m1.Muster(ctx, "swarm", "upgrade", "--dry-run").Status == 0 })
		upgrade(ctx, "--dry-run w2", 0, "restart without a drain: no other node can run pinned.1")
		upgrade(ctx, "--dry-run m2", 0, "restart without a drain: db.1 has a volume on this node")
		upgrade(ctx, "--dry-run --no-drain w1", 0, "  restart\n")
		upgrade(ctx, "--finalize w1", command.ExitMisuse, "does not restart nodes")

		// w1 does not come back.
		upgrade(ctx, "", command.ExitTimeout, "the upgrade stopped at w1", "w1")
		for task := range c.State().TasksOn(w1.ID) {
			if !lifecycle.Ended(task.GetStatus().GetState()) {
				t.Errorf("w1 was restarted while it still ran %s", cluster.Line(task))
			}
		}
		upgrade(ctx, "", 1, "node w1 is blocked")
		c.Restart(w1)
		allWell := func() bool { return strings.Count(m1.Muster(ctx, "node", "ls").Out, " Ready ") == len(c.Nodes) }
		c.Eventually("w1 to be back", allWell)

		interrupted, interrupt := context.WithCancel(ctx)
		defer interrupt()
		stopped = func(*cluster.Node) bool { interrupt(); return true }
		upgrade(interrupted, "", command.ExitInterrupted, "the upgrade stopped at w2", "w2")
		c.Eventually("w2 to be back", allWell)
		upgrade(ctx, "", 0, "All nodes run version 2.0.0.", "m2", "m3", "m1")
		upgrade(ctx, "", 0, "All nodes run version 2.0.0.")

		for n := range c.State().Nodes() {
			if lifecycle.Active(n) == (n.GetId() == m3.ID) || len(n.GetSpec().GetLabels()) > 0 {
				t.Errorf("%s was left with spec %v", n.GetDescription().GetHostname(), n.GetSpec())
			}
		}
		if web, pinned, db := len(c.Serving("web")), len(c.Tasks("pinned")), len(c.Tasks("db")); web != 5 || pinned != 1 || db != 1 {
			t.Errorf("web has %d serving tasks, pinned has had %d tasks and db %d; want 5, 1 and 1", web, pinned, db)
		}
	})
}

// TestDisksAreNotSealedBeforeUpgradeIsFinalized checks that a node does not encrypt its state before the upgrade is
// finalized. Otherwise the node could not be downgraded.
func TestDisksAreNotSealedBeforeUpgradeIsFinalized(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Idle: 2}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, i1, i2 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["i1"], c.Nodes["i2"]
		c.StopGracefully(m1)
		cluster.FoundedWithFormat(m1, format.First)
		c.Restart(m1)
		if err := errors.Join(i1.Join(ctx, scenario.WorkerJoinRequest(c)), i2.Join(ctx, &nodepb.JoinClusterRequest{Token: c.Tokens.Manager})); err != nil {
			t.Fatal(err)
		}
		if cluster.HasDataKey(i1) || cluster.HasDataKey(i2) {
			t.Error("a node encrypted its disk too early")
		}
		o.RestartAndExpectState("i1", "active")
		o.Run(m1, "swarm update --autolock", 1, "finalize")
		o.Run(m1, "swarm upgrade --finalize", 0, fmt.Sprint("from state format 1 to ", format.Newest))
		c.Eventually("both nodes to encrypt their disks", func() bool { return cluster.HasDataKey(i1) && cluster.HasDataKey(i2) })
		o.Run(m1, "swarm update --autolock", 0, "SWMKEY")
		o.RestartAndExpectState("i1", "active")
		key := o.RunWithInput("m1", "", "swarm unlock-key -q", 0, "")
		o.RestartAndExpectState("i2", "locked")
		o.RunWithInput("i2", key, "swarm unlock", 0, "^$")
	})
}
