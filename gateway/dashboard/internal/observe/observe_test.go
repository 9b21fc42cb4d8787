package observe

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	statspb "github.com/muster/muster/proto/stats/v1"
)

func TestPrintableLine(t *testing.T) {
	for line, want := range map[string]string{
		"\x1b[1;31mred\x1b[0m\r\n": "red",
		"a\tb\xff":                 "a    b\uFFFD",
		"\x1b[2J\u202e":            `\x1b[2J\u202e`,
	} {
		if got, _ := printableLine([]byte(line), nil); got != want {
			t.Errorf("%q: %q, want %q", line, got, want)
		}
	}
}

// TestChartsSumTaskUsage uses two tasks on nodes with different clocks, and one exited task.
func TestChartsSumTaskUsage(t *testing.T) {
	halfACore := func(from, to int64, ended bool) *statspb.TaskStats {
		return &statspb.TaskStats{Ended: ended, Samples: []*statspb.Sample{
			{At: &timestamppb.Timestamp{Seconds: from}},
			{At: &timestamppb.Timestamp{Seconds: to}, CpuNanos: uint64(to-from) * 5e8},
		}}
	}
	tasks := []*statspb.TaskStats{halfACore(58, 60, false), halfACore(999, 1000, false), halfACore(9, 10, true), {}}
	tasks = append(tasks, &statspb.TaskStats{Samples: []*statspb.Sample{{MemoryBytes: 1 << 20}}})
	all := charts(totals(tasks, time.Minute, time.Unix(60, 0)))
	cpu, memory := all[0], all[1]
	if memory.Lines[0].Now != "1MiB" {
		t.Errorf("a task with one sample was not counted: %+v", memory)
	}
	if l := cpu.Lines[0]; cpu.Top != "100.0%" || l.Now != "100.0%" || l.Path != "M10 50.0h0M59 50.0h0L60 0.0" {
		t.Errorf("the chart is %+v", cpu)
	}
}
