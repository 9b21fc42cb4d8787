package smoke

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestSmokeThreeReplicasOnThreeNodes runs a series of scenarios on one cluster. Each must leave three
// replicas that respond through every node.
func TestSmokeThreeReplicasOnThreeNodes(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 3)
	first := c.Nodes[0]
	c.Load(pack.Nginx("nginx:latest"), first)
	bare := make(map[*nodes.Node]nodes.Inventory)
	for _, node := range c.Nodes {
		bare[node] = node.Inventory()
	}
	first.MustMuster("service", "create", "--replicas", "3", "--name", "web-server", "-p", "8111:80",
		"--restart-delay", "0s", "-q", "nginx:latest")
	everywhere := func(t *testing.T) {
		t.Helper()
		c.AwaitRunning("web-server", 3)
		c.Eventually("three replicas to respond through every node", 10*time.Second, func() error {
			return story.RespondsEverywhere(c, c.Nodes, 8111, 3)
		})
	}
	t.Run("all replicas respond", func(t *testing.T) { everywhere(t) })
	t.Run("ipv6", func(t *testing.T) {
		for _, node := range c.Nodes {
			responses, err := fleet.Ask(&c.Clients[0].Namespace, fmt.Sprintf("http://[%s]:8111/whoami", node.Addr6), 9)
			if err != nil {
				t.Fatal(err)
			}
			if fleet.Replicas(responses) != 3 || responses[0].Client != c.Clients[0].Addr6.String() {
				t.Errorf("through %s: %v", node.Name, responses)
			}
		}
	})
	t.Run("tasks survive a killed containerd", func(t *testing.T) {
		before := c.Running(first, "web-server")
		pids := c.PIDs("nginx: master")
		for _, node := range c.Nodes {
			node.KillContainerd()
		}
		everywhere(t)
		first.MustMuster("service", "scale", "-d", "web-server=4")
		c.AwaitRunning("web-server", 4)
		first.MustMuster("service", "scale", "-d", "web-server=3")
		c.AwaitRunning("web-server", 3)
		checkNotReplaced(t, c, before, pids)
	})
	// This follows the scale-down above, which would otherwise remove the slot that has just crashed.
	t.Run("a killed container is replaced", func(t *testing.T) {
		before := c.Running(first, "web-server")
		kill(t, c.PIDs("nginx: master")[first.Name][0])
		c.Eventually("a replacement task", fleet.Converge, func() error {
			if now := c.Running(first, "web-server"); len(now) == 3 && !slices.Equal(fleet.IDs(before), fleet.IDs(now)) {
				return nil
			}
			return fmt.Errorf("the tasks are still %v", before)
		})
		everywhere(t)
	})
	t.Run("tasks survive a killed daemon", func(t *testing.T) {
		before := c.Running(first, "web-server")
		pids := c.PIDs("nginx: master")
		for _, node := range c.Nodes {
			node.KillDaemon()
			if _, err := fleet.Ask(&c.Clients[0].Namespace, fmt.Sprintf("http://%s:8111/whoami", node.Addr), 6); err != nil {
				t.Errorf("request while the daemon of %s is down: %v", node.Name, err)
			}
			node.Start()
			c.AwaitReady(3)
		}
		everywhere(t)
		checkNotReplaced(t, c, before, pids)
	})
	t.Run("tasks survive a stopped daemon", func(t *testing.T) {
		before := c.Running(first, "web-server")
		pids := c.PIDs("nginx: master")
		c.Nodes[2].Stop()
		c.Nodes[2].Start()
		everywhere(t)
		checkNotReplaced(t, c, before, pids)
	})
	t.Run("tasks of a dead node are replaced", func(t *testing.T) {
		last := c.Nodes[2]
		before := c.Running(first, "web-server")
		last.Kill()
		start := time.Now()
		c.AwaitRunning("web-server", 3, last)
		t.Logf("three replicas were running %s after the node was killed", time.Since(start).Round(10*time.Millisecond))
		for _, was := range before {
			if was.Node != last.Name && !slices.ContainsFunc(c.Running(first, "web-server"), func(n fleet.Task) bool { return n.ID == was.ID }) {
				t.Errorf("task %s on %s was stopped or replaced", was.Name, was.Node)
			}
		}
		if err := story.RespondsEverywhere(c, c.Nodes[:2], 8111, 3); err != nil {
			t.Error(err)
		}
		last.Start()
		c.AwaitReady(3)
		c.Eventually("three replicas to respond through every node", 10*time.Second, func() error {
			return story.RespondsEverywhere(c, c.Nodes, 8111, 3)
		})
	})
	t.Run("nothing is left of a removed service", func(t *testing.T) {
		first.MustMuster("service", "rm", "web-server")
		for _, node := range c.Nodes {
			c.Eventually("the service to be cleaned up on "+node.Name, 60*time.Second, func() error {
				if left := node.Inventory().Minus(bare[node]); len(left) > 0 {
					return fmt.Errorf("resources remain:\n%s", left)
				}
				return nil
			})
		}
	})
	t.Run("nothing is left of a node that leaves", func(t *testing.T) {
		for _, node := range slices.Backward(c.Nodes) {
			args := []string{"swarm", "leave"}
			if node == first {
				args = append(args, "--force")
			}
			node.MustMuster(args...)
			node.Stop()
			if left := node.Leftovers(); len(left) > 0 {
				t.Errorf("resources remain on %s:\n%s", node.Name, left)
			}
		}
	})
}

// checkNotReplaced fails the test if any task or process was replaced.
func checkNotReplaced(t *testing.T, c *fleet.Fleet, before []fleet.Task, pids map[string][]int) {
	t.Helper()
	if now := c.Running(c.Nodes[0], "web-server"); !slices.Equal(fleet.IDs(before), fleet.IDs(now)) {
		t.Errorf("tasks were replaced: %v became %v", before, now)
	}
	// Tasks removed by a scale-down may still be stopping.
	c.Eventually("the processes to be the same as before", fleet.Converge, func() error {
		for node, is := range c.PIDs("nginx: master") {
			if were := pids[node]; !slices.Equal(were, is) {
				return fmt.Errorf("processes on %s changed from %v to %v", node, were, is)
			}
		}
		return nil
	})
}

func kill(t *testing.T, pid int) {
	t.Helper()
	p, err := os.FindProcess(pid)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Kill(); err != nil {
		t.Fatal(err)
	}
}
