package nodes

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
)

// TestInfoCountsNodes checks that "info" has Docker's counts on a manager, and still works without a quorum.
func TestInfoCountsNodes(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		o, m1 := scenario.Operator{Cluster: c}, c.Nodes["m1"]
		for _, n := range c.Managers() {
			o.Run(n, "info", 0, "\n Managers: 3\n Nodes: 4\n")
		}
		o.Run(m1, "info -f {{.Swarm.Managers}}/{{.Swarm.Nodes}}", 0, "3/4")
		if r := c.Nodes["w1"].Muster(ctx, "info"); r.Status != 0 || strings.Contains(r.Out, "Nodes:") {
			c.T().Errorf("info on a worker: %+v, want no counts", r)
		}
		c.PowerOff(c.Nodes["m2"])
		c.PowerOff(c.Nodes["m3"])
		time.Sleep(time.Minute)
		for line, limit := range map[string]time.Duration{"info": 5 * time.Second, "info -f {{.Swarm.LocalNodeState}}": 2 * time.Second} {
			start := time.Now()
			o.Run(m1, line, 0, "active")
			if took := time.Since(start); took > limit {
				c.T().Errorf("%s took %s on the fake clock without a quorum, want at most %s", line, took, limit)
			}
		}
	})
}
