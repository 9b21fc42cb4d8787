package bench

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/muster/muster/integration/nodes"
)

// BenchmarkIdleNode compares all processes of idle muster and Docker Swarm nodes, in clusters of three managers and a
// worker. A wake-up is a voluntary context switch of any thread. The nodes of a cluster share their binaries' pages.
func BenchmarkIdleNode(b *testing.B) {
	const settle, window = 15 * time.Second, 30 * time.Second
	roles := map[string]int{"leader": 0, "follower": 1, "worker": 3}
	hosts := make(map[string]*nodes.Node)
	for _, c := range []engineCluster{startSwarm(b, 4), startMuster(b, 4)} {
		dockerOn(b, c.Nodes[0], "node", "demote", dockerOn(b, c.Nodes[roles["worker"]], "info", "--format", "{{.Swarm.NodeID}}"))
		for role, i := range roles {
			hosts[role+"-"+c.name] = c.Nodes[i]
		}
	}
	time.Sleep(settle)
	before := make(map[string]map[string]footprint)
	for name, host := range hosts {
		before[name] = footprints(b, host)
	}
	time.Sleep(window)
	pss := make(map[string]float64)
	wakeups := make(map[string]float64)
	for name, host := range hosts {
		for process, now := range footprints(b, host) {
			var rate float64
			for thread, n := range now.wakeups {
				rate += float64(n-before[name][process].wakeups[thread]) / window.Seconds()
			}
			b.Logf("%s, %s: %.1f wake-ups/s, %.1f MB", name, process, rate, now.megabytes)
			wakeups[name] += rate
			pss[name] += now.megabytes
		}
		b.ReportMetric(wakeups[name], name+"-wakeups/s")
		b.ReportMetric(pss[name], name+"-PSS-MB")
	}
	for _, name := range []string{"leader-swarm", "leader-muster"} {
		if dockerOn(b, hosts[name], "node", "inspect", "--format", "{{.ManagerStatus.Leader}}", "self") != "true" {
			b.Fatalf("%s has lost its leadership, so the ratios would compare different roles", name)
		}
	}
	for role := range roles {
		b.ReportMetric(pss[role+"-muster"]/pss[role+"-swarm"], role+"-PSS-muster/swarm")
		b.ReportMetric(wakeups[role+"-muster"]/wakeups[role+"-swarm"], role+"-wakeups-muster/swarm")
	}
}

// footprint is the proportional set size of a process, and the wake-ups of each thread since it started.
type footprint struct {
	megabytes float64
	wakeups   map[int]uint64
}

// footprints measures the processes of a host. The keys are the program and its first argument.
func footprints(b *testing.B, host *nodes.Node) map[string]footprint {
	b.Helper()
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	processes, err := host.Processes()
	check(err)
	all := make(map[string]footprint)
	for _, p := range processes {
		proc, err := procfs.NewProc(p.PID)
		check(err)
		memory, err := proc.ProcSMapsRollup()
		check(err)
		threads, err := procfs.AllThreads(p.PID)
		check(err)
		f := footprint{float64(memory.Pss) / 1e6, make(map[int]uint64)}
		for _, thread := range threads {
			if status, err := thread.NewStatus(); err == nil { // an error means that the thread has exited
				f.wakeups[thread.PID] = status.VoluntaryCtxtSwitches
			}
		}
		all[programOf(p)] = f
	}
	return all
}

// programOf returns the program of a process and its first argument.
func programOf(p nodes.Process) string {
	return filepath.Base(strings.Join(p.Args[:min(2, len(p.Args))], " "))
}
