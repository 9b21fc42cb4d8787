package bench

import (
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
)

// BenchmarkIdleChecks compares the CPU time and memory of an idle node with those of release 0.6.0. Both run at the same
// time, alone and as the worker of a larger cluster. Equal nodes differ by several percent, so each figure is a mean of
// several. The window is a multiple of the periods of Go's forced garbage collection and of the scan of all processes.
// Memory is anonymous memory, because nodes share their binaries' pages.
func BenchmarkIdleChecks(b *testing.B) {
	const settle, window, repeats = time.Minute, 10 * time.Minute, 4
	groups := make(map[string][]*nodes.Node)
	for name, bin := range map[string]string{"release": releases.Programs(b, "d1c8f654"), "muster": binDir()} {
		for range repeats {
			groups[name+"-alone"] = append(groups[name+"-alone"], startIdle(b, bin, 1)...)
		}
		groups[name+"-worker"] = startIdle(b, bin, 1+repeats)[1:]
	}
	time.Sleep(settle)
	cpu, memory := make(map[string]float64), make(map[string]float64)
	for name, hosts := range groups {
		cpu[name], _ = meanIdleCost(b, hosts)
	}
	time.Sleep(window)
	for name, hosts := range groups {
		seconds, megabytes := meanIdleCost(b, hosts)
		cpu[name], memory[name] = seconds-cpu[name], megabytes
		b.ReportMetric(1000*cpu[name]/window.Seconds(), name+"-CPU-ms/s")
		b.ReportMetric(megabytes, name+"-MB")
	}
	for _, role := range []string{"alone", "worker"} {
		b.ReportMetric(cpu["muster-"+role]/cpu["release-"+role], role+"-CPU-ratio")
		b.ReportMetric(memory["muster-"+role]/memory["release-"+role], role+"-memory-ratio")
	}
}

// startIdle starts a cluster with one manager. Each node has one task with a volume and a route.
func startIdle(b *testing.B, bin string, size int) []*nodes.Node {
	b.Helper()
	c := fleet.Make(nodes.Build(b, nodes.Config{Nodes: size, Bin: bin}), b, 1)
	c.Load(pack.Nginx("nginx:latest"))
	c.Nodes[0].MustMuster("service", "create", "-q", "--name", "web", "--mode", "global", "--mount", "src=data,dst=/data",
		"--route", "host=web.test,port=80,tls=off", "nginx:latest")
	return c.Nodes
}

func meanIdleCost(b *testing.B, hosts []*nodes.Node) (seconds, megabytes float64) {
	b.Helper()
	for _, host := range hosts {
		hostSeconds, hostMegabytes := idleCost(b, host)
		seconds += hostSeconds
		megabytes += hostMegabytes
	}
	return seconds / float64(len(hosts)), megabytes / float64(len(hosts))
}

// idleCost returns the CPU time and the anonymous memory of a host's processes.
func idleCost(b *testing.B, host *nodes.Node) (seconds, megabytes float64) {
	b.Helper()
	processes, err := host.Processes()
	if err != nil {
		b.Fatal(err)
	}
	for _, p := range processes {
		proc, _ := procfs.NewProc(p.PID) // a process that has exited counts as zero
		stat, _ := proc.Stat()
		status, _ := proc.NewStatus()
		seconds += cpuSeconds(stat)
		megabytes += float64(status.RssAnon) / 1e6
	}
	return seconds, megabytes
}

// cpuSeconds returns the CPU time of a process and its exited children.
func cpuSeconds(stat procfs.ProcStat) float64 {
	return stat.CPUTime() + float64(stat.CUTime+stat.CSTime)/100
}
