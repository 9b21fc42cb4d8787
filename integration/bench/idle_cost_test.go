package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
	"github.com/muster/muster/integration/releases"
)

// BenchmarkIdleChecks compares the CPU time and memory of an idle node with those of release 0.6.0. Both run at the same
// time, alone and as the worker of a larger cluster. Each node has one task with a volume and a route. The window
// includes one scan of all processes. Memory is anonymous memory, because nodes share their binaries' pages.
func BenchmarkIdleChecks(b *testing.B) {
	const settle, window = 30 * time.Second, 5 * time.Minute
	sizes := []int{1, 4}
	hosts := make(map[string]*nodes.Node)
	for name, bin := range map[string]string{"release": releases.Programs(b, "d1c8f654"), "muster": binDir()} {
		for _, n := range sizes {
			rack := nodes.Build(b, nodes.Config{Nodes: n, Bin: bin})
			c := fleet.Make(rack, b, 1)
			c.Load(pack.Nginx("nginx:latest"))
			c.Nodes[0].MustMuster("service", "create", "-q", "--name", "web", "--mode", "global", "--mount", "src=data,dst=/data",
				"--route", "host=web.test,port=80,tls=off", "nginx:latest")
			hosts[fmt.Sprint(name, n)] = rack.Nodes[n-1]
		}
	}
	time.Sleep(settle)
	cpu, memory := make(map[string]float64), make(map[string]float64)
	for name, host := range hosts {
		cpu[name], _ = idleCost(b, host)
	}
	time.Sleep(window)
	for name, host := range hosts {
		seconds, megabytes := idleCost(b, host)
		cpu[name], memory[name] = seconds-cpu[name], megabytes
		b.ReportMetric(1000*cpu[name]/window.Seconds(), name+"-CPU-ms/s")
		b.ReportMetric(megabytes, name+"-MB")
	}
	for _, n := range sizes {
		ours, release := fmt.Sprint("muster", n), fmt.Sprint("release", n)
		b.ReportMetric(cpu[ours]/cpu[release], "CPU-"+ours+"/"+release)
		b.ReportMetric(memory[ours]/memory[release], "memory-"+ours+"/"+release)
	}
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
