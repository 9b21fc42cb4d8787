package findings

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
)

// TestWhyRespondsInDegradedCluster checks that "why" responds in time, however little of the
// cluster is left.
func TestWhyRespondsInDegradedCluster(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		m1, m2, m3, w1 := c.Nodes["m1"], c.Nodes["m2"], c.Nodes["m3"], c.Nodes["w1"]
		expect := func(on *cluster.Node, command, want string) {
			t.Helper()
			start := time.Now()
			out := on.Muster(ctx, strings.Fields(command)...)
			if took := time.Since(start); !strings.HasPrefix(out.Out, want) || took > 20*time.Second {
				t.Errorf("%s on %s, after %s: %+v\nwant %s", command, on.Name, took, out, want)
			}
		}
		c.CreateService("web", 0)
		// A follower sees the new service immediately.
		expect(m3, "service why web", "stopped: web has no desired tasks")

		c.Isolate(w1)
		expect(m2, "node why w1", "node unreachable: w1: ")
		expect(w1, "node why self", "node disconnected: w1: it cannot reach any manager")
		c.Heal(w1)

		c.PowerOff(m1)
		expect(m3, "service why web", "stopped: ") // waits for the election
		c.PowerOff(m2)
		const noQuorum = "no quorum: m3 reaches 1 of 3 managers and needs 2; missing: m1, m2\n"
		expect(m3, "service why web", noQuorum)
		expect(m3, "task why unheard-of", noQuorum)
		c.PowerOff(m3)
		c.Restart(m3)
		expect(m3, "node why self", noQuorum)

		c.PowerOff(m3)
		c.PowerOff(w1)
		time.Sleep(100 * 24 * time.Hour)
		c.Restart(w1)
		expect(w1, "node why self", "certificate expired: w1: its certificate expired 10 days ago")
	})
}

func TestWhyQueriesAnotherManager(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		m1, w1 := c.Nodes["m1"], c.Nodes["w1"]
		w1.Faults.Set(func(to *cluster.Condition) { to.Unreached = []*cluster.Node{m1} })
		time.Sleep(time.Minute)
		for _, view := range []string{"findings", "node why w1"} {
			got := m1.Muster(ctx, strings.Fields(view)...).Out
			if !strings.Contains(got, "m1 cannot reach w1, but m") || strings.Contains(got, "node rm") {
				t.Errorf("%s: %s", view, got)
			}
		}
		w1.Faults.Set(func(to *cluster.Condition) { to.Unreached = nil })
	})
}
