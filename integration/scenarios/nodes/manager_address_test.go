package nodes

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/lifecycle"
	nodepb "github.com/muster/muster/proto/node/v1"
	recoverypb "github.com/muster/muster/proto/recovery/v1"
)

// bootWait is how long the writers of a node that boots wait for a leader.
const bootWait = 15 * time.Second

// followWait is how long a worker that has lost its session may take to follow a manager.
const followWait = 40 * time.Second

// awaitReturn starts a node that the cluster reports as down, and waits for its session.
func awaitReturn(c *cluster.Cluster, n *cluster.Node) {
	c.Eventually(n.Name+" to be down", func() bool { return lifecycle.Down(scenario.NodeIn(c.State(), n)) })
	c.Restart(n)
	c.Within(bootWait, n.Name+" to find the managers", func() bool { return lifecycle.Connected(scenario.NodeIn(c.State(), n)) })
}

// TestSoleManagerChangesAddress checks that workers follow the only manager, also if they were off when it moved.
func TestSoleManagerChangesAddress(t *testing.T) {
	for name, move := range map[string]func(context.Context, *cluster.Cluster, *cluster.Node){
		"automatically": func(_ context.Context, _ *cluster.Cluster, n *cluster.Node) { n.Readdress(scenario.Elsewhere) },
		"by command": func(ctx context.Context, c *cluster.Cluster, n *cluster.Node) {
			changeAddress(ctx, c.T(), n, &nodepb.MoveNodeRequest{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
				m1, w1, w2 := c.Nodes["m1"], c.Nodes["w1"], c.Nodes["w2"]
				c.PowerOff(w2)
				move(ctx, c, m1)
				awaitNodeAddress(c, m1)
				time.Sleep(followWait)
				if n := scenario.NodeIn(c.State(), w1); !lifecycle.Connected(n) {
					c.T().Fatalf("w1 has not followed the manager: %v", n.GetStatus())
				}

				// The retries outlast the leader's term.
				c.Crash(m1)
				c.Restart(m1)
				time.Sleep(10 * time.Minute)
				awaitReturn(c, w2)
				c.CreateService("web", 3)
				c.Eventually("three tasks", func() bool { return len(c.Serving("web")) == 3 })

				// The workers have stored the address.
				c.PowerOff(m1)
				c.Crash(w1)
				c.Restart(w1)
				scenario.Operator{Cluster: c}.Run(w1, "info", 0, m1.ControlAddr())
				c.Restart(m1)
			})
		})
	}
}

// TestWorkerMissesChangesOfManagers covers a worker that is off while every address that it has stored becomes outdated.
func TestWorkerMissesChangesOfManagers(t *testing.T) {
	t.Run("every manager moves", func(t *testing.T) {
		cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
			c.PowerOff(c.Nodes["w1"])
			addr := scenario.Elsewhere
			for _, name := range []string{"m1", "m2", "m3"} {
				c.Nodes[name].Readdress(addr)
				awaitNodeAddress(c, c.Nodes[name])
				addr = addr.Next()
			}
			awaitReturn(c, c.Nodes["w1"])
		})
	})
	t.Run("the only manager is replaced", func(t *testing.T) {
		cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(_ context.Context, c *cluster.Cluster) {
			o, m1, successor := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w2"]
			c.PowerOff(c.Nodes["w1"])
			o.Run(m1, "node promote w2", 0, "")
			o.AwaitVoters("m1", "w2")
			o.Run(successor, "node demote m1", 0, "")
			o.AwaitVoters("w2")
			awaitReturn(c, c.Nodes["w1"])
		})
	})
}

// TestManagerAndWorkerChangeAddresses covers two nodes that cannot find each other. The worker names the remedy.
func TestManagerAndWorkerChangeAddresses(t *testing.T) {
	const remedy = "muster swarm move --remote-addr"
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, w1 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w1"]
		c.PowerOff(w1)
		changeAddress(ctx, c.T(), m1, &nodepb.MoveNodeRequest{})
		awaitNodeAddress(c, m1)
		w1.Readdress(scenario.Elsewhere.Next())
		time.Sleep(2 * time.Minute)
		o.Run(w1, "node why self", 6, remedy)
		o.Run(w1, "node doctor", 1, remedy)
		o.Run(w1, "info", 0, remedy)

		o.Run(w1, "swarm move --remote-addr "+m1.ControlAddr(), 0, "")
		awaitNodeAddress(c, w1)
		c.Crash(w1)
		awaitReturn(c, w1)
		c.CreateService("web", 2)
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
	})
}

// TestOutdatedCopyOfManagerGetsNoWorkers starts an old copy of the only manager at another address, while the original
// is off. A worker that followed the copy would stop the tasks that were created later.
func TestOutdatedCopyOfManagerGetsNoWorkers(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Idle: 1}, func(_ context.Context, c *cluster.Cluster) {
		o, m1, w1, clone := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w1"], c.Nodes["i1"]
		c.CreateService("web", 8)
		c.Eventually("eight tasks", func() bool { return len(c.Serving("web")) == 8 })
		clone.CopyFrom(m1)
		c.Restart(m1)
		c.CreateService("newer", 2)
		c.Eventually("two newer tasks", func() bool { return len(c.Serving("newer")) == 2 })
		c.PowerOff(m1)
		c.Restart(clone)
		for range 3 { // after the first time, the worker has only its saved state, and the copy has a longer log
			time.Sleep(2 * time.Minute)
			o.Run(clone, "node why w1", 6, "muster swarm move --remote-addr")
			o.Run(clone, "findings", 0, "muster swarm move --remote-addr")
			c.Crash(w1)
			c.Restart(w1)
			c.Crash(clone)
			c.Restart(clone)
		}
		c.Destroy(clone)
		c.Restart(m1)
		awaitNodeAddress(c, w1)
	})
}

// TestWorkerFollowsManagerAfterRestarts moves a manager whose worker has received newer tasks after each restart.
func TestWorkerFollowsManagerAfterRestarts(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		m1, w1 := c.Nodes["m1"], c.Nodes["w1"]
		for _, name := range []string{"first", "second"} {
			c.Crash(m1)
			c.Restart(m1)
			time.Sleep(10 * time.Second)
			c.CreateService(name, 2)
			c.Eventually("two tasks", func() bool { return len(c.Serving(name)) == 2 })
		}
		m1.Readdress(scenario.Elsewhere)
		awaitNodeAddress(c, m1)
		c.Crash(m1)
		c.Restart(m1)
		time.Sleep(followWait)
		if n := scenario.NodeIn(c.State(), w1); !lifecycle.Connected(n) {
			c.T().Errorf("w1 has not followed the manager: %v", n.GetStatus())
		}
	})
}

// TestWorkerWaitsForRestartingManager announces the address of an up-to-date clone while the only manager restarts.
func TestWorkerWaitsForRestartingManager(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		m1 := c.Nodes["m1"]
		credentials, err := m1.Credentials()
		if err != nil {
			c.T().Fatal(err)
		}
		conn, err := c.Nodes["w2"].Connect(c.Nodes["w1"], credentials)
		if err != nil {
			c.T().Fatal(err)
		}
		defer conn.Close()
		announce := func() error {
			request := &recoverypb.AnnounceAddressesRequest{Managers: []string{scenario.Elsewhere.String() + ":2377"}, Index: math.MaxUint64}
			_, err := recoverypb.NewSurvivorServiceClient(conn).AnnounceAddresses(ctx, request)
			return err
		}
		c.Crash(m1)
		time.Sleep(20 * time.Second)
		if err := announce(); !errdefs.IsFailedPrecondition(err) {
			c.T().Errorf("after 20 s, the announcement returned %v, want FailedPrecondition", err)
		}
		time.Sleep(20 * time.Second)
		if err := announce(); err != nil {
			c.T().Errorf("after 40 s, the announcement returned %v", err)
		}
		c.Restart(m1)
	})
}

// TestWorkerRejectsAnnouncedAddresses checks who may redirect a worker, and when.
func TestWorkerRejectsAnnouncedAddresses(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1, w1, w2 := scenario.Operator{Cluster: c}, c.Nodes["m1"], c.Nodes["w1"], c.Nodes["w2"]
		credentials := make(map[string]*mtls.Credentials)
		for name, n := range c.Nodes {
			var err error
			if credentials[name], err = n.Credentials(); err != nil {
				c.T().Fatal(err)
			}
		}
		expect := func(situation, caller, addr string, want func(error) bool) {
			conn, err := w2.Connect(w1, credentials[caller])
			if err != nil {
				c.T().Fatal(err)
			}
			defer conn.Close()
			request := &recoverypb.AnnounceAddressesRequest{Managers: []string{addr}, Index: math.MaxUint64}
			if _, err := recoverypb.NewSurvivorServiceClient(conn).AnnounceAddresses(ctx, request); !want(err) {
				c.T().Errorf("%s: unexpected result of an announcement: %v", situation, err)
			}
		}
		elsewhere := scenario.Elsewhere.String() + ":2377"
		c.PowerOff(c.Nodes["m3"])
		o.Retry("node rm --force m3")
		time.Sleep(5 * time.Second)
		expect("during a session", "m2", elsewhere, errdefs.IsFailedPrecondition)
		c.PowerOff(c.Nodes["m2"])
		time.Sleep(time.Minute)
		expect("while a manager has no quorum", "m2", elsewhere, errdefs.IsFailedPrecondition)
		c.PowerOff(m1)
		expect("from a worker", "w2", elsewhere, errdefs.IsPermissionDenied)
		expect("from a removed manager", "m3", elsewhere, errdefs.IsPermissionDenied)
		expect("with a host name", "m2", "manager:2377", errdefs.IsInvalidArgument)
		expect("while no manager responds", "m2", elsewhere, func(err error) bool { return err == nil })

		// The stored addresses remain valid.
		c.Restart(m1)
		c.Restart(c.Nodes["m2"])
		time.Sleep(time.Minute)
		awaitNodeAddress(c, w1)
	})
}
