package bench

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

// BenchmarkIdleCluster compares the CPU time of all processes of three idle managers that run ten nginx replicas. The
// muster cluster and the Docker Swarm cluster are measured during the same two minutes.
func BenchmarkIdleCluster(b *testing.B) {
	const settle, window = 45 * time.Second, 2 * time.Minute
	clusters := append([]engineCluster{startSwarm(b, 3)}, startVersions(b, nodes.Config{Nodes: 3})...)
	for _, c := range clusters {
		c.load(b, pack.Nginx(oldImage))
		c.create(b, 10)
	}
	time.Sleep(settle)
	before := make(map[string]map[string]float64)
	for _, c := range clusters {
		before[c.name] = c.cpuByProgram(b)
	}
	time.Sleep(window)
	total := make(map[string]float64)
	for _, c := range clusters {
		after := c.cpuByProgram(b)
		for _, program := range slices.Sorted(maps.Keys(after)) {
			used := after[program] - before[c.name][program]
			b.Logf("%s, %s: %.2f s", c.name, program, used)
			total[c.name] += used
		}
		b.ReportMetric(total[c.name], c.name+"-CPU-s")
	}
	b.ReportMetric(total["muster"]/total["swarm"], "muster/swarm")
}

// cpuByProgram returns the CPU seconds of the cluster's processes and their exited children. The keys are the programs
// with their first arguments.
func (c engineCluster) cpuByProgram(b *testing.B) map[string]float64 {
	b.Helper()
	seconds := make(map[string]float64)
	for _, host := range c.Nodes {
		processes, err := host.Processes()
		if err != nil {
			b.Fatal(err)
		}
		for _, p := range processes {
			proc, _ := procfs.NewProc(p.PID) // a process that has exited counts as zero
			stat, _ := proc.Stat()
			seconds[programOf(p)] += cpuSeconds(stat)
		}
	}
	return seconds
}
