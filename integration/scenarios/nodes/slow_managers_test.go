package nodes

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestSlowLinksAndDisks checks the timeouts outside raft as well: those of sessions, forwarded calls, health checks
// and role changes.
func TestSlowLinksAndDisks(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		multiplier uint
		condition  cluster.Condition
	}{
		"200ms round trip": {1, cluster.Condition{Delay: 100 * time.Millisecond}},
		"400ms round trip": {5, cluster.Condition{Delay: 200 * time.Millisecond}},
		"600ms round trip": {5, cluster.Condition{Delay: 300 * time.Millisecond}},
		"800ms round trip": {10, cluster.Condition{Delay: 400 * time.Millisecond}},
		"150ms syncs":      {1, cluster.Condition{DiskDelay: 300 * time.Millisecond}},
		"500ms syncs":      {5, cluster.Condition{DiskDelay: time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			config := cluster.Config{Managers: 3, Workers: 1, Faults: true, RaftMultiplier: tt.multiplier}
			cluster.Run(t, config, func(_ context.Context, c *cluster.Cluster) {
				t, o, first := c.T(), scenario.Operator{Cluster: c}, c.Leader()
				for _, n := range c.Nodes {
					n.Faults.Set(func(c *cluster.Condition) { *c = tt.condition })
				}
				c.CreateService("web", 2)
				c.Eventually("the tasks to run", func() bool { return len(c.Serving("web")) == 2 })
				before := c.Serving("web")

				o.Run(first, "swarm leader transfer "+c.Others(first)[0].Name, 0, "")
				time.Sleep(20 * time.Second)
				o.Run(first, "swarm health", 0, "")

				lost := c.Leader()
				c.PowerOff(lost)
				next := c.Leader()
				o.Run(first, "node demote "+lost.Name, 0, "")
				time.Sleep(40 * time.Second)
				if c.Leader() != next {
					t.Errorf("%s lost leadership", next.Name)
				}
				if after := c.Serving("web"); !slices.EqualFunc(before, after, func(a, b *clusterpb.Task) bool { return a.GetId() == b.GetId() }) {
					t.Errorf("the tasks were replaced: %v", after)
				}
			})
		})
	}
}

// TestBrieflyIsolatedLeaderReplacesNoTasks covers a raft lease that outlasts the leases of the nodes.
func TestBrieflyIsolatedLeaderReplacesNoTasks(t *testing.T) {
	t.Parallel()
	for multiplier, isolated := range map[uint]time.Duration{5: 4 * time.Second, 10: 8 * time.Second} {
		t.Run(fmt.Sprint("multiplier ", multiplier), func(t *testing.T) {
			checkTasksSurvive(t, cluster.Config{Managers: 3, Workers: 2, RaftMultiplier: multiplier}, func(c *cluster.Cluster) {
				time.Sleep(time.Minute) // leases are longer at the start of a term
				leader := c.Leader()
				c.Isolate(leader)
				time.Sleep(isolated)
				c.Heal(leader)
			})
		})
	}
}
