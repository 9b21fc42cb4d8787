package nodes

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
)

// TestFollowerWhoseDiskHangs checks that the follower's stall is reported through every manager, and that no write
// waits for that follower.
func TestFollowerWhoseDiskHangs(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 3, Faults: true}, func(ctx context.Context, c *cluster.Cluster) {
		t, o, leader := c.T(), scenario.Operator{Cluster: c}, c.Leader()
		follower := c.Others(leader)[0]
		o.Retry("swarm health")
		follower.Faults.Set(func(c *cluster.Condition) { c.DiskStalls = true })
		for _, n := range c.Managers() {
			start := time.Now()
			if o.Run(n, "network create through-"+n.Name, 0, ""); time.Since(start) > time.Second {
				t.Errorf("a write through %s took %s, want at most 1s", n.Name, time.Since(start))
			}
			time.Sleep(2 * time.Second)
			o.RunWithInput(n.Name, "", "swarm health", 1, follower.Name+".*it cannot write its log: this manager's disk has not completed a write")
		}
		o.RunWithInput(follower.Name, "", "node doctor", 1, "manager-disk")
		time.Sleep(time.Minute)
		o.Run(follower, "network create late", 0, "")
		o.RunWithInput(leader.Name, "", "swarm health --format {{.FailureTolerance}}", 1, `^0\n`)
		if c.Leader() != leader {
			t.Errorf("%s lost leadership", leader.Name)
		}

		follower.Faults.Clear()
		o.Retry("swarm health")
		c.Eventually("the follower to catch up", func() bool { return c.StateOn(follower).Index == c.State().Index })
	})
}
