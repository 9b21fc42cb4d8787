package nodes

import (
	"fmt"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
)

// TestLeavingNodesDropNoRequests makes a worker and a manager leave the cluster while other nodes forward requests to
// the tasks on those two nodes.
func TestLeavingNodesDropNoRequests(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 4, 3)
	first := c.Nodes[0]
	story.LoadSlowServer(t, c)
	first.MustMuster("service", "create", "-q", "--replicas", "4", "--name", "slow", "-p", "8112:8080", "--env", "START_DELAY=0s",
		"--health-http", "8080/health", "--health-start-interval", "200ms", "--health-start-period", "10s", "--drain-timeout", "5s", "slow:latest")
	tr := story.StartTraffic(c, c.Nodes[:2], ":8112/")
	for _, leaving := range c.Nodes[2:] {
		before := tr.Requests()
		leaving.MustMuster("swarm", "leave")
		t.Logf("%s left while %d requests were sent", leaving.Name, tr.Requests()-before)
		leaving.Stop()
		c.Eventually("all resources to be cleaned up on "+leaving.Name, fleet.Converge, func() error {
			if left := leaving.Leftovers(); len(left) > 0 {
				return fmt.Errorf("resources remain:\n%s", left)
			}
			return nil
		})
	}
	c.AwaitReady(2)
	c.AwaitRunning("slow", 4)
	c.Eventually("all replicas to respond", fleet.Converge, func() error {
		seen := make(map[string]bool)
		for range 12 {
			body, err := c.Clients[0].Get(fmt.Sprintf("http://%s:8112/", c.Nodes[1].Addr))
			if err != nil {
				return err
			}
			seen[body] = true
		}
		if len(seen) != 4 {
			return fmt.Errorf("%d replicas respond, want 4", len(seen))
		}
		return nil
	})
	tr.None()
}
