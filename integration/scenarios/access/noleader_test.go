package access

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
)

// Full disks can cost a cluster its quorum, and images belong to their node.
func TestRemoteImagePruneNeedsNoLeader(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		o := scenario.Operator{Cluster: c}
		scenario.AddUser(ctx, c, "ann", "admin")
		o.RunWithInput("m1", o.RunWithInput("m1", "", "context export ann - --user ann", 0, ""), "context import ann -", 0, "")
		c.Crash(c.Nodes["m2"])
		c.Crash(c.Nodes["m3"])
		time.Sleep(time.Minute)
		start := time.Now()
		// A node of this cluster has no image store, so this error shows that the command has reached the node.
		o.RunWithInput("m1", "", "--context ann image prune -f", 1, "does not serve .*ListImages")
		o.RunWithInput("m1", "y\n", "--context ann image prune", 1, "does not serve .*ListImages")
		if waited := time.Since(start); waited > 10*time.Second {
			t.Errorf("the command has waited %s for a leader", waited)
		}
	})
}
