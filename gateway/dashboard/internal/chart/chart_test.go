package chart

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/samples"
	samplespb "github.com/muster/muster/proto/samples/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
)

func minutes(n int, series ...*samplespb.Series) History {
	start := time.Unix(600, 0)
	return History{samples.History{Period: samples.Period{Start: start, End: start.Add(time.Duration(n) * time.Minute), Step: time.Minute}, Series: series}}
}

func service(name string, coresByStep map[uint32]float32) *samplespb.Series {
	s := &samplespb.Series{Subject: &samplespb.Subject{Kind: samples.Service, Name: name}, NodeIds: []string{"n1"}}
	for step, cores := range coresByStep {
		s.Points = append(s.Points, &samplespb.Point{Step: step, Cores: cores})
	}
	slices.SortFunc(s.Points, func(a, b *samplespb.Point) int { return int(a.GetStep()) - int(b.GetStep()) })
	return s
}

func TestMissingSamplesAreAGapAndNotZero(t *testing.T) {
	h := minutes(4, service("<b>", map[uint32]float32{0: 0.5, 3: 0}))
	h.Gaps = []*samplespb.Gap{{NodeId: "n1", Start: timestamppb.New(h.At(1)), End: timestamppb.New(h.At(3))}}
	cpu := h.Usage()[0]
	const want = `{"unit":"percent","deltas":[660,60,60,60],"lines":[{"label":"\u003cb\u003e","values":[50,null,null,0]}],"gaps":[[660,780]]}`
	if got, err := cpu.JSON(); got != want || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
	if got := cpu.Summary(); got != "CPU. <b>: peak 50.0% at Jan 01 00:11:00 UTC, latest 0.0%. Some samples are missing." {
		t.Errorf("the summary is %q", got)
	}
	if got := fmt.Sprint(cpu.Table()[:2]); got != "[[Jan 01 00:14:00 0.0%] [Jan 01 00:13:00 –]]" {
		t.Errorf("the table starts with %s", got)
	}
}

func TestTableKeepsAShortPeak(t *testing.T) {
	rows := minutes(300, service("web", map[uint32]float32{7: 1, 8: 9, 9: 1})).Usage()[0].Table()
	if len(rows) != tableRows || rows[tableRows-1][1] != "900.0%" {
		t.Errorf("got %v", rows)
	}
}

func TestSmallSubjectsShareALine(t *testing.T) {
	var series []*samplespb.Series
	for i, name := range strings.Fields("a b c d e f g g") { // the second g has replaced a removed service
		series = append(series, service(name, map[uint32]float32{0: float32(i + 1)}))
	}
	var got []string
	for _, l := range minutes(1, series...).Usage()[0].Lines {
		got = append(got, fmt.Sprint(l.Label, l.Values))
	}
	if want := []string{"d[400]", "e[500]", "f[600]", "g[1500]", "3 others[600]"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRouteWithoutRequestsHasNoLatency(t *testing.T) {
	idle := &samplespb.Series{Subject: &samplespb.Subject{Kind: samples.Route, Host: "a.test", Path: "/"}, Points: []*samplespb.Point{{}}}
	if got := minutes(1, idle).Traffic(); got[0].Lines[0].Latest() != 0 || len(got[1].Lines)+len(got[2].Lines) > 0 {
		t.Errorf("got %+v", got)
	}
}

// TestRecentSumsTaskUsage uses two tasks on nodes with different clocks, and one exited task.
func TestRecentSumsTaskUsage(t *testing.T) {
	halfACore := func(from, to int64, ended bool) *statspb.TaskStats {
		return &statspb.TaskStats{Ended: ended, Samples: []*statspb.Sample{
			{At: &timestamppb.Timestamp{Seconds: from}},
			{At: &timestamppb.Timestamp{Seconds: to}, CpuNanos: uint64(to-from) * 5e8},
		}}
	}
	tasks := []*statspb.TaskStats{halfACore(58, 60, false), halfACore(999, 1000, false), halfACore(9, 10, true), {}}
	tasks = append(tasks, &statspb.TaskStats{Samples: []*statspb.Sample{{MemoryBytes: 1 << 20}}})
	all := NewRecent(tasks, time.Minute, time.Unix(60, 0)).Usage()
	if memory := all[1]; memory.Lines[0].Latest() != 1<<20 {
		t.Errorf("a task with one sample was not counted: %+v", memory)
	}
	if cpu := all[0].Lines[0].Values; fmt.Sprint(cpu[9:12], cpu[58:]) != "[NaN 50 NaN] [NaN 50 100]" {
		t.Errorf("the CPU values are %v", cpu)
	}
}

func TestRecentHasALimitOnlyIfEveryTaskHasOne(t *testing.T) {
	task := func(memoryLimit int64) *statspb.TaskStats {
		return &statspb.TaskStats{LimitMemoryBytes: memoryLimit, Samples: []*statspb.Sample{
			{At: &timestamppb.Timestamp{Seconds: 295}}, {At: &timestamppb.Timestamp{Seconds: 300}, MemoryBytes: 8 << 20},
		}}
	}
	const used = "Memory. used: peak 16MiB at Jan 01 00:05:00 UTC, latest 16MiB."
	for second, want := range map[int64]string{16 << 20: used + " limit: 32MiB.", 0: used} {
		if got := NewRecent([]*statspb.TaskStats{task(16 << 20), task(second)}, 5*time.Minute, time.Unix(300, 0)).Usage()[1].Summary(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
