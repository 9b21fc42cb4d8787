package nodes

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// checkTasksSurvive runs two tasks on every node, calls fault, and checks that no node was
// declared down and no task was replaced.
func checkTasksSurvive(t *testing.T, cfg cluster.Config, fault func(*cluster.Cluster)) {
	t.Helper()
	cfg.Mixed, cfg.Faults = true, true
	cluster.Run(t, cfg, func(_ context.Context, c *cluster.Cluster) {
		t, replicas := c.T(), 2*len(c.Nodes)
		c.CreateService("web", uint32(replicas))
		c.Eventually("all tasks", func() bool { return len(c.Serving("web")) == replicas })
		before := scenario.IDs(c.Serving("web"))
		fault(c)
		time.Sleep(40 * time.Second)
		if diff := cmp.Diff(before, scenario.IDs(c.Serving("web"))); diff != "" {
			t.Errorf("serving tasks (-before +after):\n%s", diff)
		}
		if n := len(c.Tasks("web")); n != replicas {
			t.Errorf("%d replacements were created", n-replicas)
		}
		for n := range c.State().Nodes() {
			if s := n.GetStatus(); s.GetState() != clusterpb.NodeStatus_STATE_READY {
				t.Errorf("%s is still %v, want ready", c.Node(n.GetId()).Name, s)
			}
		}
	})
}

func TestCPUStarvedLeaderReplacesNoTasks(t *testing.T) {
	for name, tt := range map[string]struct {
		workers            int
		timeslice, starved time.Duration
	}{
		"the only node":              {0, 4 * time.Second, 40 * time.Second},
		"the only manager":           {2, 4 * time.Second, 40 * time.Second},
		"handshakes take too long":   {2, 3500 * time.Millisecond, 2 * time.Minute},
		"suspended for nine seconds": {2, 9 * time.Second, 9 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			checkTasksSurvive(t, cluster.Config{Managers: 1, Workers: tt.workers, KeepLogs: true}, func(c *cluster.Cluster) {
				m1 := c.Nodes["m1"]
				m1.Faults.Set(func(f *cluster.Condition) { f.Timeslice = tt.timeslice })
				time.Sleep(tt.starved)
				m1.Faults.Clear()
				for _, line := range m1.Log.Take() {
					if strings.Contains(line, "node is down") || strings.Contains(line, "this manager is no longer the leader") {
						c.T().Errorf("m1 logged %s", line)
					}
				}
			})
		})
	}
}

// TestCPUStarvedLeaderStillDetectsDeadNode checks that a starved leader detects a dead node once it has
// recovered.
func TestCPUStarvedLeaderStillDetectsDeadNode(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Faults: true}, func(_ context.Context, c *cluster.Cluster) {
		m1, w1 := c.Nodes["m1"], c.Nodes["w1"]
		m1.Faults.Set(func(f *cluster.Condition) { f.Timeslice = 4 * time.Second })
		c.PowerOff(w1)
		time.Sleep(20 * time.Second)
		m1.Faults.Clear()
		c.Within(40*time.Second, "w1 to be down", func() bool {
			n, _ := c.State().Node(w1.ID)
			return lifecycle.Down(n)
		})
	})
}

// TestGracefulStopMovesNoTasks checks that a graceful stop moves no tasks, even if the daemon has no
// session at the time.
func TestGracefulStopMovesNoTasks(t *testing.T) {
	const away = 20 * time.Second
	restart := func(c *cluster.Cluster, nodes ...*cluster.Node) {
		for _, n := range nodes {
			c.Restart(n)
		}
	}
	crash := func(c *cluster.Cluster, nodes ...*cluster.Node) {
		for _, n := range nodes {
			c.Crash(n)
		}
	}
	// Each case stops a daemon gracefully and returns its node.
	for name, stop := range map[string]func(*cluster.Cluster) *cluster.Node{
		"a new leader just after all managers crashed": func(c *cluster.Cluster) *cluster.Node {
			crash(c, c.Managers()...)
			restart(c, c.Managers()...)
			leader := c.Leader()
			c.StopGracefully(leader)
			return leader
		},
		"a worker just after it crashed": func(c *cluster.Cluster) *cluster.Node {
			w1 := c.Nodes["w1"]
			crash(c, w1)
			restart(c, w1)
			c.StopGracefully(w1)
			return w1
		},
		"a worker during a slow election": func(c *cluster.Cluster) *cluster.Node {
			for _, n := range c.Managers() {
				n.Faults.Set(func(f *cluster.Condition) { f.Unreached = c.Others(n) })
				time.AfterFunc(2500*time.Millisecond, n.Faults.Clear)
			}
			time.Sleep(400 * time.Millisecond)
			c.StopGracefully(c.Nodes["w1"])
			return c.Nodes["w1"]
		},
		"a worker while there is no quorum": func(c *cluster.Cluster) *cluster.Node {
			followers := c.Others(c.Leader())
			crash(c, followers...)
			time.Sleep(time.Second)
			c.StopGracefully(c.Nodes["w1"])
			restart(c, followers...)
			return c.Nodes["w1"]
		},
		"a worker while all managers are down": func(c *cluster.Cluster) *cluster.Node {
			crash(c, c.Managers()...)
			c.StopGracefully(c.Nodes["w1"])
			restart(c, c.Managers()...)
			return c.Nodes["w1"]
		},
		"a worker, and then the leader changes twice": func(c *cluster.Cluster) *cluster.Node {
			c.StopGracefully(c.Nodes["w1"])
			leader := c.Leader()
			crash(c, leader)
			restart(c, leader)
			time.Sleep(2 * time.Second)
			c.TransferLeadership(c.T().Context())
			return c.Nodes["w1"]
		},
	} {
		t.Run(name, func(t *testing.T) {
			checkTasksSurvive(t, cluster.Config{Managers: 3, Workers: 1}, func(c *cluster.Cluster) {
				stopped := stop(c)
				time.Sleep(away)
				c.Restart(stopped)
			})
		})
	}
}
