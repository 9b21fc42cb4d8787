package rollouts

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
)

// TestBulkTaskLeavesMeshBeforeStopSignal checks that no node routes to a task when it gets the stop
// signal, for every stop reason and despite slow kernels.
func TestBulkTaskLeavesMeshBeforeStopSignal(t *testing.T) {
	needs.Bulk(t)
	reasons := map[string]func(ctx context.Context, t *testing.T, c *cluster.Cluster){
		"scaled down": func(ctx context.Context, t *testing.T, c *cluster.Cluster) {
			t.Helper()
			scenario.Scale(ctx, t, c, "web", 1)
		},
		"updated": func(_ context.Context, _ *testing.T, c *cluster.Cluster) {
			c.UpdateService("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v2" })
		},
		"updated start-first": func(_ context.Context, _ *testing.T, c *cluster.Cluster) {
			c.UpdateService("web", func(s *clusterpb.ServiceSpec) {
				pod.Main(s.Task).Image = "v2"
				s.Update = &clusterpb.UpdateConfig{Order: clusterpb.UpdateConfig_ORDER_START_FIRST}
			})
		},
		"node drained": func(ctx context.Context, t *testing.T, c *cluster.Cluster) {
			t.Helper()
			scenario.SetAvailability(ctx, t, c, "w1", clusterpb.NodeSpec_AVAILABILITY_DRAIN)
		},
		"preempted": func(_ context.Context, _ *testing.T, c *cluster.Cluster) {
			c.CreateService("urgent", 1, scenario.ReserveCores(scenario.NodeCores), func(s *clusterpb.ServiceSpec) { s.Priority = 1 })
		},
		"service removed": func(ctx context.Context, t *testing.T, c *cluster.Cluster) {
			t.Helper()
			scenario.Remove(ctx, t, c, "web")
		},
		"updated while leaders die": func(_ context.Context, _ *testing.T, c *cluster.Cluster) {
			c.UpdateService("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v2" })
			for range 3 {
				time.Sleep(3 * time.Second)
				leader := c.Leader()
				c.Crash(leader)
				time.Sleep(3 * time.Second)
				c.Restart(leader)
			}
		},
	}
	for name, do := range reasons {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(ctx context.Context, c *cluster.Cluster) {
				c.CreateService("web", 6, scenario.WithPublishedPort(8111), scenario.ReserveCores(1))
				c.Eventually("six tasks", func() bool { return len(c.Serving("web")) == 6 })
				time.Sleep(10 * time.Second)
				delay := 20 * time.Millisecond
				for _, n := range c.Nodes {
					n.Kernel.SetDelay(delay)
					delay = delay * 5 / 2 // up to 2 s
				}
				signals := scenario.WatchSignals(c)
				do(ctx, t, c)
				time.Sleep(5 * time.Minute)
				signals.Mu.Lock()
				defer signals.Mu.Unlock()
				if signals.Count == 0 {
					t.Error("no task was stopped")
				}
				for _, e := range signals.Early {
					t.Error(e)
				}
			})
		})
	}
}

// TestWaitForHungNodeIsLimited checks the five-second limit in worker/DESIGN.md.
func TestWaitForHungNodeIsLimited(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 3, scenario.WithPublishedPort(8111))
		c.Eventually("three tasks", func() bool { return len(c.Serving("web")) == 3 })
		time.Sleep(10 * time.Second)
		signals := scenario.WatchSignals(c)
		c.Nodes["w3"].Kernel.Hang(true)
		start := time.Now()
		scenario.Scale(ctx, t, c, "web", 2)
		time.Sleep(time.Minute)
		count, last := signals.Seen()
		if took := last.Sub(start); count != 1 || took < 4900*time.Millisecond || took > 5200*time.Millisecond {
			t.Errorf("%d signals, the last after %v; want one after 5 s", count, took)
		}
		// Once the hung node recovers, it must not delay later stops.
		c.Nodes["w3"].Kernel.Hang(false)
		time.Sleep(time.Second)
		start = time.Now()
		scenario.Scale(ctx, t, c, "web", 1)
		time.Sleep(time.Minute)
		count, last = signals.Seen()
		if took := last.Sub(start); count != 2 || took > 200*time.Millisecond {
			t.Errorf("%d signals, the last after %v; want a second one immediately", count, took)
		}
	})
}

// TestDeadNodeDelaysStopByAtMostItsLease checks that a dead node delays a stop by no more than its lease.
func TestDeadNodeDelaysStopByAtMostItsLease(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 2, scenario.WithPublishedPort(8111))
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
		time.Sleep(10 * time.Second)
		var idle *cluster.Node
		for _, n := range c.Nodes {
			if n.Name[0] == 'w' && len(scenario.ServingTaskIDs(c, "web", n)) == 0 {
				idle = n
			}
		}
		signals := scenario.WatchSignals(c)
		c.PowerOff(idle)
		start := time.Now()
		scenario.Scale(ctx, t, c, "web", 1)
		time.Sleep(time.Minute)
		count, last := signals.Seen()
		if took := last.Sub(start); count != 1 || took > scenario.LossTime {
			t.Errorf("%d signals, the last after %v; want one within %v", count, took, scenario.LossTime)
		}
	})
}

// TestConnectionsDrain checks that established connections get a limited time to finish.
func TestConnectionsDrain(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("web", 2, scenario.WithPublishedPort(8111))
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
		for _, n := range c.Nodes {
			for _, s := range c.Serving("web") {
				n.Kernel.SetConnections(netip.MustParseAddr(network.Answering(s.GetAttachments())[0]), 1)
			}
		}
		signals := scenario.WatchSignals(c)
		start := time.Now()
		scenario.Scale(ctx, t, c, "web", 1)
		time.Sleep(9 * time.Second)
		if count, last := signals.Seen(); count != 0 {
			t.Errorf("the task was signalled after %v while a connection was still open", last.Sub(start))
		}
		time.Sleep(time.Minute)
		count, last := signals.Seen()
		if took := last.Sub(start); count != 1 || took > 10500*time.Millisecond {
			t.Errorf("%d signals, the last after %v; want one after the drain timeout of 10 s", count, took)
		}
	})
}

// TestUnhealthyTaskLeavesTheMesh checks that an unhealthy task is removed from every node's mesh before it is stopped
// and replaced. The task's own node removes it first.
func TestUnhealthyTaskLeavesTheMesh(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(_ context.Context, c *cluster.Cluster) {
		b := scenario.SlowImage()
		b.Health = &clusterpb.HealthCheck{Test: []string{"CMD", "true"}, Interval: scenario.Seconds(1), Retries: 1}
		b.UnhealthyAfter = 20500 * time.Millisecond
		b.StopDelay = 5 * time.Second
		c.Script("v1", b)
		c.CreateService("web", 1, scenario.WithPublishedPort(8111))
		c.Eventually("a task", func() bool { return len(c.Serving("web")) == 1 })
		first := c.Serving("web")[0]
		addr, home := netip.MustParseAddr(network.Answering(first.GetAttachments())[0]), c.Node(first.GetNodeId())
		c.Within(time.Second, "the task's node to route to it", func() bool { return home.Kernel.LeadsTo(addr) })
		c.Within(30*time.Second, "the task's node to stop routing to it", func() bool { return !home.Kernel.LeadsTo(addr) })
		if len(home.Runtime.Running()) != 1 {
			t.Error("the task was stopped before it left the mesh")
		}
		c.Within(time.Second, "every node to stop routing to the task", func() bool {
			for _, n := range c.Nodes {
				if n.Kernel.LeadsTo(addr) {
					return false
				}
			}
			return true
		})
		c.Within(30*time.Second, "a replacement", func() bool {
			s := c.Serving("web")
			return len(s) == 1 && s[0].GetId() != first.GetId()
		})
	})
}
