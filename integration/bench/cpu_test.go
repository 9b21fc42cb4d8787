package bench

import (
	"testing"

	"github.com/prometheus/procfs"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

// cpuUsage is the host's CPU usage in core-seconds. The field all is the total, which also includes
// shims, runc, tasks and the kernel.
type cpuUsage struct{ all, daemon, logger, containerd float64 }

// cpuUsageNow returns the CPU usage since boot.
func cpuUsageNow(b *testing.B, node *nodes.Node) (s cpuUsage) {
	b.Helper()
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		b.Fatal(err)
	}
	machine, err := fs.Stat()
	if err != nil {
		b.Fatal(err)
	}
	t := machine.CPUTotal
	s.all = t.User + t.Nice + t.System + t.IRQ + t.SoftIRQ
	of := func(name string, args ...string) float64 {
		b.Helper()
		p, err := node.Process(name, args...)
		if err != nil {
			b.Fatal(err)
		}
		proc, err := fs.Proc(p.PID)
		if err != nil {
			b.Fatal(err)
		}
		stat, err := proc.Stat()
		if err != nil {
			b.Fatal(err)
		}
		return stat.CPUTime()
	}
	s.daemon, s.logger, s.containerd = of("muster", "daemon"), of("muster", "logger"), of("containerd")
	return s
}

// measure adds the CPU usage during f to s.
func (s *cpuUsage) measure(b *testing.B, node *nodes.Node, f func()) {
	b.Helper()
	before := cpuUsageNow(b, node)
	f()
	after := cpuUsageNow(b, node)
	s.all += after.all - before.all
	s.daemon += after.daemon - before.daemon
	s.logger += after.logger - before.logger
	s.containerd += after.containerd - before.containerd
}

// log logs the breakdown of CPU time per round.
func (s *cpuUsage) log(b *testing.B, name string) {
	b.Helper()
	b.Logf("%s: %.2f CPU seconds per round: daemon %.2f, logger %.2f, containerd %.2f, others %.2f", name,
		s.all/rounds, s.daemon/rounds, s.logger/rounds, s.containerd/rounds, (s.all-s.daemon-s.logger-s.containerd)/rounds)
}

// BenchmarkStartCPU measures the CPU time per started task on a single node, whose daemon is also the manager.
func BenchmarkStartCPU(b *testing.B) {
	const tasks = 100
	c := startMuster(b, 1)
	c.load(b, pack.Nginx(oldImage))
	var use cpuUsage
	for range rounds {
		use.measure(b, c.Nodes[0], func() { c.create(b, tasks, noMonitor) })
		c.remove(b, tasks, tasks)
	}
	b.ReportMetric(1000*use.daemon/rounds/tasks, "daemon-ms")
	b.ReportMetric(1000*use.containerd/rounds/tasks, "containerd-ms")
	b.ReportMetric(use.daemon/use.containerd, "daemon/containerd")
}
