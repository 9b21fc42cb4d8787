package services

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/proto/pod"
)

// asGlobal makes a service global.
func asGlobal(s *clusterpb.ServiceSpec) {
	s.Mode = &clusterpb.ServiceSpec_Global{Global: new(clusterpb.GlobalMode)}
}

// TestGlobalServiceTracksNodeChanges runs across leader changes. A new node gets its task
// immediately, a partitioned node keeps its task, and a rebooted or reactivated node gets a new one.
func TestGlobalServiceTracksNodeChanges(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3, Idle: 1}, func(ctx context.Context, c *cluster.Cluster) {
		c.CreateService("agent", 0, asGlobal)
		on := func(node string) (id string) {
			for _, task := range c.Serving("agent") {
				if task.GetNodeId() == c.Nodes[node].ID {
					id = task.GetId()
				}
			}
			return id
		}
		c.Within(10*time.Second, "a task on each worker", func() bool { return len(c.Serving("agent")) == 3 })

		leader := c.Leader()
		c.Crash(leader)
		if err := c.Nodes["i1"].Join(ctx, &nodepb.JoinClusterRequest{Token: c.Tokens.Worker, RemoteAddr: c.Leader().ControlAddr()}); err != nil {
			t.Fatal(err)
		}
		c.Within(5*time.Second, "a task on the new node", func() bool { return on("i1") != "" })
		c.Restart(leader)

		first := on("w1")
		c.Isolate(c.Nodes["w1"])
		time.Sleep(30 * time.Second) // long past being marked down
		c.Crash(c.Leader())
		c.Heal(c.Nodes["w1"])
		time.Sleep(30 * time.Second)
		if now := on("w1"); now != first || !scenario.ContainsAll(c.Nodes["w1"].Runtime.Running(), first) {
			t.Errorf("w1 had task %s before the partition and now has %s, want the same task still running", first, now)
		}
		for _, m := range c.Managers() {
			c.Restart(m)
		}

		c.PowerOff(c.Nodes["w2"])
		time.Sleep(10 * time.Second)
		c.Restart(c.Nodes["w2"])
		scenario.SetAvailability(ctx, t, c, "w3", clusterpb.NodeSpec_AVAILABILITY_DRAIN)
		c.Eventually("w3 to be empty and w2 to run a task", func() bool { return len(c.Nodes["w3"].Runtime.Running()) == 0 && on("w2") != "" })
		c.UpdateService("agent", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v2" })
		c.Crash(c.Leader())
		scenario.SetAvailability(ctx, t, c, "w3", clusterpb.NodeSpec_AVAILABILITY_ACTIVE)
		c.Eventually("v2 on all nodes", func() bool {
			n := 0
			for _, task := range c.Serving("agent") {
				if pod.Main(task.GetSpec()).GetImage() == "v2" {
					n++
				}
			}
			return n == 4
		})
	})
}
