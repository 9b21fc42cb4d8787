package services

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestColdStartSpreadsReplicas stops all hosts at the same moment. One of them boots after the others have elected a
// leader.
func TestColdStartSpreadsReplicas(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 3, 3)
	c.Load(pack.Nginx("nginx:latest"))
	first := c.Nodes[0]
	first.MustMuster("service", "create", "-q", "--replicas", "3", "--name", "web", "-p", "8111:80",
		"--update-monitor", "0s", "--drain-timeout", "1s", "nginx:latest")
	for _, stop := range []func(*nodes.Node){(*nodes.Node).Shutdown, (*nodes.Node).Kill} {
		before := fleet.IDs(c.Running(first, "web"))
		var stopping sync.WaitGroup
		for _, n := range c.Nodes {
			stopping.Go(func() { stop(n) })
		}
		stopping.Wait()
		first.Start()
		c.Nodes[1].Start()
		c.Eventually("a leader", fleet.Converge, func() error {
			if r := first.Muster("node", "ls"); r.Exit != 0 {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
		time.Sleep(7 * time.Second) // longer than the first lease of a term
		c.Nodes[2].Start()
		c.Eventually("a new task on each node", fleet.Converge, func() error {
			tasks, used := c.Running(first, "web"), make(map[string]bool)
			for _, task := range tasks {
				if !slices.Contains(before, task.ID) {
					used[task.Node] = true
				}
			}
			if len(used) != 3 {
				return fmt.Errorf("the tasks are %+v", tasks)
			}
			return nil
		})
	}
}
