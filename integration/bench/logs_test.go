package bench

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// BenchmarkMergedLogs reads 50,000 lines of about 80 bytes from each of 20 tasks on
// three nodes, with the command that users run, and checks their order.
func BenchmarkMergedLogs(b *testing.B) {
	const tasks, lines = 20, 50_000
	c := fleet.Start(b, 3, 1)
	c.Load(pack.Busybox("busybox:latest"))
	first := c.Nodes[0]
	first.MustMuster("service", "create", "-q", "--name", "talk", "--mode", "replicated-job", "--replicas", fmt.Sprint(tasks),
		"busybox:latest", "sh", "-c", fmt.Sprintf("yes %s | head -n %d", strings.Repeat("x", 80), lines))

	var merged, searched []time.Duration
	for range rounds {
		var out string
		merged = append(merged, timed(func() { out = first.MustMuster("service", "logs", "--timestamps", "talk") }))
		var times []string
		for line := range strings.Lines(out) {
			at, _, _ := strings.Cut(line, " ")
			times = append(times, at)
		}
		if len(times) != tasks*lines || !slices.IsSorted(times) {
			b.Fatalf("got %d of %d lines; in order: %v", len(times), tasks*lines, slices.IsSorted(times))
		}
		searched = append(searched, timed(func() { first.MustMuster("service", "logs", "--grep", "needle", "talk") }))
	}
	b.ReportMetric(tasks*lines/median(merged).Seconds(), "lines/s")
	b.ReportMetric(tasks*lines/median(searched).Seconds(), "searched-lines/s")
}
