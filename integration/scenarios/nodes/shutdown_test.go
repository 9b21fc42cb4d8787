package nodes

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestHostShutdownMovesTasksFirst checks that a host's tasks serve elsewhere before they stop, and that the
// next boot needs no operator action.
func TestHostShutdownMovesTasksFirst(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(_ context.Context, c *cluster.Cluster) {
		runSixReplicas(c)
		w1 := c.Nodes["w1"]
		least := 6
		done := make(chan error, 1)
		start := time.Now()
		go func() { done <- w1.ShutDown(time.Minute) }()
		status := func() *clusterpb.NodeStatus {
			n, _ := c.State().Node(w1.ID)
			return n.GetStatus()
		}
		c.Eventually("the node to be down", func() bool {
			least = min(least, len(c.Serving("web")))
			return status().GetState() == clusterpb.NodeStatus_STATE_DOWN
		})
		if took := time.Since(start); took > 30*time.Second {
			t.Errorf("the node was marked down after %s, want as soon as it reports the shutdown", took)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
		if got := status().GetMessage(); got != "its host was shut down" {
			t.Errorf("node status message = %q, want the host shutdown message", got)
		}
		if least < 6 {
			t.Errorf("only %d tasks served at a time while the host shut down", least)
		}
		c.Heal(w1)
		c.Restart(w1)
		c.Eventually("the node to be ready", func() bool { return status().GetState() == clusterpb.NodeStatus_STATE_READY })
		c.CreateService("more", 3)
		c.Eventually("a task on the node", func() bool {
			for _, task := range c.Serving("more") {
				if task.GetNodeId() == w1.ID {
					return true
				}
			}
			return false
		})
	})
}

// TestShutdownOfSoleHost covers a host whose tasks cannot move anywhere. The tasks are stopped without waiting and come
// back with the host.
func TestShutdownOfSoleHost(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 0, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
		c.CreateService("web", 2)
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
		m1 := c.Nodes["m1"]
		start := time.Now()
		if err := m1.ShutDown(time.Minute); err != nil || time.Since(start) > 30*time.Second {
			t.Errorf("after %s: %v", time.Since(start), err)
		}
		if n := m1.Runtime.Count("Signal", ""); n != 2 {
			t.Errorf("%d tasks were signalled to stop, want 2", n)
		}
		c.Heal(m1)
		c.Restart(m1)
		c.Eventually("two tasks again", func() bool { return len(c.Serving("web")) == 2 })
	})
}

// TestShutdownAfterTheManagers checks that a worker does not wait for its entire shutdown time limit if no manager can
// move its tasks.
func TestShutdownAfterTheManagers(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		c.CreateService("web", 2)
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
		c.PowerOff(c.Nodes["m1"])
		if err := c.Nodes["w1"].ShutDown(time.Minute); err == nil || !strings.Contains(err.Error(), "no manager was reachable") {
			t.Errorf("got %v, want the evacuation to end because no manager is reachable", err)
		}
	})
}
