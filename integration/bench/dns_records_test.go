package bench

import (
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes/fleet"
)

// BenchmarkDeadNodeLeavesDNS measures the time from a power cut until Knot DNS no longer returns the node's address.
func BenchmarkDeadNodeLeavesDNS(b *testing.B) {
	const target = 15 * time.Second
	c := fleet.PublishRoute(b)
	for _, metric := range []string{"s-leader", "s-follower"} {
		c.AwaitPublished(b.Context(), c.Nodes...)
		victim, others := leaderOf(b, c)
		if metric == "s-follower" {
			victim, others[0] = others[0], victim
		}
		start := time.Now()
		victim.Kill()
		c.AwaitPublished(b.Context(), others...)
		took := time.Since(start)
		if b.ReportMetric(took.Seconds(), metric); took > target {
			b.Errorf("%s: %s, want at most %s", metric, took, target)
		}
		victim.Start()
	}
}
