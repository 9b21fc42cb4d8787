package ingress

import (
	"slices"
	"testing"
	"time"
)

// BenchmarkRepair breaks one thing at a time on a running node, and measures the time from that
// command until the kernel is repaired. It reports the minimum, median and maximum in ms. The
// resync timer is set to an hour.
func BenchmarkRepair(b *testing.B) {
	const rounds = 15
	l := newLab(b, 2, false)
	l.apply()
	l.publish(8001, l.task(0, "a"), l.task(1, "b"))
	l.apply()
	n := l.nodes[0]
	runPlane(b, n.plane)
	for _, harm := range []struct{ name, command string }{
		{"flush", "nft flush ruleset"},
		{"device-deleted", "ip link del mu0"},
		{"device-down", "ip link set mu0 down"},
		{"routes", "ip route flush proto 109"},
		{"sysctl", "sysctl -qw net.ipv4.ip_forward=0"},
	} {
		var took []time.Duration
		for range rounds {
			<-time.After(time.Second) // avoid the backoff for repeatedly undone repairs
			took = append(took, timeToRepair(b, l, n, harm.command))
		}
		slices.Sort(took)
		for i, of := range map[int]string{0: "least", rounds / 2: "median", rounds - 1: "most"} {
			b.ReportMetric(float64(took[i].Microseconds())/1000, harm.name+"-ms-"+of)
		}
	}
}

// timeToRepair runs a command that breaks a node's kernel state, and returns the time until the
// kernel is repaired.
func timeToRepair(b *testing.B, l *lab, n *labNode, harm string) time.Duration {
	b.Helper()
	before, start := n.plane.Repairs(), time.Now()
	l.in(n.netns, "sh", "-c", harm)
	timeout := time.After(20 * time.Second)
	for {
		select {
		case <-n.applied:
			took := time.Since(start)
			if n.plane.Repairs() > before && len(l.diff(0)) == 0 {
				return took
			}
		case <-timeout:
			b.Fatalf("kernel state is still drifted after %q: %q", harm, l.diff(0))
		}
	}
}
