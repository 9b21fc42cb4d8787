package integration_test

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
)

// TestFollowerWhoseDiskHangs checks that the follower's stall is reported through every manager, and that no write
// waits for that follower.
func TestFollowerWhoseDiskHangs(t *testing.T) {
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 3, Faults: true}, func(ctx context.Context, c *cluster.Cluster) {
		t, o, leader := c.T(), operator{c}, c.Leader()
		follower := c.Others(leader)[0]
		o.retry("swarm health")
		follower.Faults.Set(func(c *cluster.Condition) { c.DiskStalls = true })
		for _, n := range c.Managers() {
			start := time.Now()
			if o.run(n, "network create through-"+n.Name, 0, ""); time.Since(start) > time.Second {
				t.Errorf("a write through %s took %s, want at most 1s", n.Name, time.Since(start))
			}
			time.Sleep(2 * time.Second)
			o.runWithInput(n.Name, "", "swarm health", 1, follower.Name+".*it cannot write its log: this manager's disk has not completed a write")
		}
		o.runWithInput(follower.Name, "", "node doctor", 1, "manager-disk")
		time.Sleep(time.Minute)
		o.run(follower, "network create late", 0, "")
		o.runWithInput(leader.Name, "", "swarm health --format {{.FailureTolerance}}", 1, `^0\n`)
		if c.Leader() != leader {
			t.Errorf("%s lost leadership", leader.Name)
		}

		follower.Faults.Clear()
		o.retry("swarm health")
		c.Eventually("the follower to catch up", func() bool { return c.StateOn(follower).Index == c.State().Index })
	})
}
