package scale

import (
	"fmt"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/muster/muster/integration/internal/simulated"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/internal/clustersize"
)

const (
	tasksPerNode = 200
	replicas     = 1000
	// inFlight is the number of services that are starting at any time.
	inFlight = 50
	// largeCluster is the daemon flag that the sizing guide recommends for 100 nodes and more.
	largeCluster = "--raft-multiplier=5"
)

// BenchmarkScale fills a cluster of three real managers and simulated workers, adds one more service, kills the leader
// and then kills a tenth of the workers.
func BenchmarkScale(b *testing.B) {
	for _, workers := range []int{5, 50, 500, 5000} {
		b.Run(fmt.Sprint(workers), func(b *testing.B) { measureScale(b, workers) })
	}
}

func measureScale(b *testing.B, workers int) {
	b.Helper()
	defer debug.SetGCPercent(debug.SetGCPercent(150)) // leave the CPUs to the managers
	var flags []string
	if workers >= 100 {
		flags = append(flags, largeCluster)
	}
	c := simulated.Start(b, flags...)
	c.Grow(5)
	baseLatency, baseUsage := oneMoreService(c), usageOf(b, c.Nodes[0])

	start := time.Now()
	c.Grow(workers)
	report(b, "join-s", time.Since(start).Seconds())
	time.Sleep(clustersize.UpdateWindow(workers)) // wait until every node has the complete list of nodes
	joined, tasks := usageOf(b, c.Nodes[0]), workers*tasksPerNode
	report(b, "leader-KB/node", (joined.bytes-baseUsage.bytes)/1e3/float64(workers))

	start = time.Now()
	took := c.Deploy(tasks/replicas, replicas, inFlight, nil)
	report(b, "tasks/s", float64(tasks)/time.Since(start).Seconds())
	report(b, "start-p50-s", took[tasks/2].Seconds())
	report(b, "start-p99-s", took[tasks*99/100].Seconds())
	full := usageOf(b, c.Nodes[0])
	report(b, "leader-cpu-µs/task", (full.cpu-joined.cpu)*1e6/float64(tasks))
	report(b, "leader-KB/task", (full.bytes-joined.bytes)/1e3/float64(tasks))
	report(b, "leader-MB", full.bytes/1e6)
	report(b, "follower-MB", usageOf(b, c.Nodes[1]).bytes/1e6)

	more := oneMoreService(c)
	report(b, "one-more-ms", more.Seconds()*1e3)
	report(b, "one-more/empty", more.Seconds()/baseLatency.Seconds())
	report(b, "lost-sessions", float64(c.Sessions.Load())-float64(workers))

	started := c.Started()
	write, sessions := c.KillLeader()
	report(b, "failover-write-s", write.Seconds())
	report(b, "failover-sessions-s", sessions.Seconds())
	if c.Started() != started {
		b.Errorf("the failover started %d tasks", c.Started()-started)
	}

	detected, placed, running := c.KillWorkers(max(1, workers/10))
	report(b, "loss-detected-s", detected.Seconds())
	report(b, "loss-placed-s", placed.Seconds())
	report(b, "loss-running-s", running.Seconds())
	if stopped := c.Stopped.Load(); stopped > 0 {
		b.Errorf("%d tasks were stopped on live workers", stopped)
	}
}

// oneMoreService returns the median time until the three tasks of a new service are recorded as running.
func oneMoreService(c *simulated.Cluster) time.Duration {
	var took []time.Duration
	for range 31 {
		time.Sleep(200 * time.Millisecond)
		took = append(took, slices.Max(c.Deploy(1, 3, 1, nil)))
	}
	slices.Sort(took)
	return took[len(took)/2]
}

// BenchmarkCreates compares the rate at which four clients create services of one task, in a cluster that starts with 100
// services and one that starts with 10,000. The rounds alternate.
func BenchmarkCreates(b *testing.B) {
	const batch, rounds = 30, 9
	sizes := []int{100, 10_000}
	var clusters []*simulated.Cluster
	for _, services := range sizes {
		c := simulated.Start(b)
		c.Grow(50)
		c.Deploy(services, 1, inFlight, nil)
		clusters = append(clusters, c)
	}
	rates := make([][]float64, len(sizes))
	for range rounds {
		for i, c := range clusters {
			start := time.Now()
			c.Deploy(batch, 1, 4, nil)
			rates[i] = append(rates[i], batch/time.Since(start).Seconds())
		}
	}
	for i, services := range sizes {
		slices.Sort(rates[i])
		report(b, fmt.Sprint("creates/s-at-", services), rates[i][rounds/2])
	}
	report(b, "large/small", rates[1][rounds/2]/rates[0][rounds/2])
}

// usage is a daemon's resident memory and its CPU seconds.
type usage struct{ bytes, cpu float64 }

func usageOf(b *testing.B, n *nodes.Node) usage {
	b.Helper()
	daemon, err := n.Process("muster", "daemon")
	if err != nil {
		b.Fatal(err)
	}
	p, err := procfs.NewProc(daemon.PID)
	if err != nil {
		b.Fatal(err)
	}
	stat, err := p.Stat()
	if err != nil {
		b.Fatal(err)
	}
	return usage{float64(stat.ResidentMemory()), stat.CPUTime()}
}

// report records a benchmark metric. It also prints the metric immediately, because a large run takes minutes.
func report(b *testing.B, unit string, value float64) {
	b.Helper()
	fmt.Printf("%s: %.2f %s\n", b.Name(), value, unit)
	b.ReportMetric(value, unit)
}
