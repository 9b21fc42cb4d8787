package bench

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// The number of leader kills, leader disk freezes and worker losses. Several are needed because
// timers are randomized.
const leaderKills, leaderRounds, nodeDeaths = 50, 20, 5

// BenchmarkLeaderLoss kills the leader's daemon and measures the latency of a write sent
// immediately to another manager.
func BenchmarkLeaderLoss(b *testing.B) {
	c := fleet.Start(b, 3, 3)
	var took []time.Duration
	for i := range leaderKills {
		leader, others := leaderOf(b, c)
		leader.KillDaemon()
		took = append(took, timed(func() {
			others[i%len(others)].MustMuster("node", "update", "--label-add", fmt.Sprint("round=", i), leader.Name)
		}))
		leader.Start()
		c.AwaitReady(3)
	}
	report(b, "next-write-s", took)
	b.ReportMetric(slices.Max(took).Seconds(), "next-write-max-s")
}

// BenchmarkLeaderDisk freezes the leader's disk and measures the latency of the next write, sent to
// another manager or to the leader itself.
func BenchmarkLeaderDisk(b *testing.B) {
	c := fleet.Make(nodes.Build(b, nodes.Config{Nodes: 3, Disk: 1 << 30}), b, 3)
	took := make(map[string][]time.Duration)
	for i := range leaderRounds {
		leader, others := leaderOf(b, c)
		at, by := "another", others[i/2%len(others)]
		if i%2 == 1 {
			at, by = "the-leader", leader
		}
		if err := leader.Disk.Freeze(); err != nil {
			b.Fatal(err)
		}
		took[at] = append(took[at], timed(func() {
			by.MustMuster("node", "update", "--label-add", fmt.Sprint("round=", i), leader.Name)
		}))
		if err := leader.Disk.Thaw(); err != nil {
			b.Fatal(err)
		}
		// Wait until every member can write, or the next round would have no quorum.
		c.Eventually("all three managers to follow a leader", fleet.Converge, func() error {
			r := others[0].Muster("node", "ls", "--format", "{{.Status}} {{.ManagerStatus}}")
			if ready, reachable := strings.Count(r.Stdout, "Ready "), strings.Count(r.Stdout, " Reachable"); ready != 3 || reachable != 2 {
				return fmt.Errorf("node ls printed\n%s%s", r.Stdout, r.Stderr)
			}
			return nil
		})
	}
	for at, took := range took {
		report(b, "next-write-at-"+at+"-s", took)
		b.ReportMetric(slices.Max(took).Seconds(), "next-write-at-"+at+"-max-s")
	}
}

// BenchmarkNodeDeath cuts the power of the worker that runs a service's only task, and
// measures how long it takes until a replacement runs.
func BenchmarkNodeDeath(b *testing.B) {
	c := fleet.Start(b, 3, 1)
	c.Load(pack.Nginx("nginx:latest"))
	first := c.Nodes[0]
	first.MustMuster("service", "create", "-q", "--name", "web", "--constraint", "node.role==worker", "nginx:latest")
	var took []time.Duration
	for i := range nodeDeaths {
		on := c.Running(first, "web")[0].Node
		victim := c.Nodes[slices.IndexFunc(c.Nodes, func(n *nodes.Node) bool { return n.Name == on })]
		time.Sleep(time.Duration(i) * time.Second / nodeDeaths) // at different times between two heartbeats
		took = append(took, timed(func() {
			victim.Kill()
			c.AwaitRunning("web", 1, victim)
		}))
		victim.Start()
		c.AwaitReady(3)
	}
	report(b, "replaced-s", took)
	b.ReportMetric(slices.Max(took).Seconds(), "replaced-max-s")
}

// leaderOf returns the leader and the other nodes.
func leaderOf(b *testing.B, c *fleet.Fleet) (leader *nodes.Node, others []*nodes.Node) {
	b.Helper()
	name := strings.TrimSpace(c.Nodes[0].MustMuster("node", "ls", "--format", `{{if eq .ManagerStatus "Leader"}}{{.Hostname}}{{end}}`))
	for _, n := range c.Nodes {
		if n.Name == name {
			leader = n
		} else {
			others = append(others, n)
		}
	}
	if leader == nil {
		b.Fatalf("%q leads", name)
	}
	return leader, others
}
