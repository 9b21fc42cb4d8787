package view

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	statspb "github.com/muster/muster/proto/stats/v1"
)

func TestPaginate(t *testing.T) {
	for query, want := range map[string]string{
		"":                          "1-50  ?page=2",
		"page=-1":                   "1-50  ?page=2",
		"page=2&q=a":                "51-100 ?page=1&q=a ?page=3&q=a",
		"page=99999999999999999999": "101-125 ?page=2 ",
	} {
		l := paginate(&Request{URL: &url.URL{RawQuery: query}}, make([]int, 125))
		if got := fmt.Sprintf("%d-%d %s %s", l.First, l.Last, l.Previous, l.Next); got != want || len(l.Rows) != l.Last-l.First+1 {
			t.Errorf("%q: %q with %d rows, want %q", query, got, len(l.Rows), want)
		}
	}
}

func TestPrintableLine(t *testing.T) {
	for line, want := range map[string]string{
		"\x1b[1;31mred\x1b[0m\r\n": "red",
		"a\tb\xff":                 "a    b\uFFFD",
		"\x1b[2J\u202e":            `\x1b[2J\u202e`,
	} {
		if got := printableLine([]byte(line)); got != want {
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

func TestUpdateRequestReadsNoLocalFilesOrEnv(t *testing.T) {
	t.Setenv("PASSWORD", "s3cret")
	svc := &clusterpb.Service{Spec: &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "a"}}}}}
	for options, want := range map[string]string{
		"--env-add PASSWORD --env-add A=$PASSWORD": "A=$PASSWORD",
		"--security-opt seccomp=/etc/shadow":       "command line only",
		"--replicas many":                          `--replicas "many"`,
		"nginx":                                    "is not an option",
		"--image 'a":                               "quotes",
	} {
		request, err := UpdateRequest(svc, options)
		if got := fmt.Sprint(request, err); !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s: %s, want %s", options, got, want)
		}
	}
}

func TestUpdateRequestKeepsRegistryAuth(t *testing.T) {
	svc := &clusterpb.Service{Spec: &clusterpb.ServiceSpec{Task: &clusterpb.TaskSpec{Containers: []*clusterpb.ContainerSpec{{Image: "a:1"}}}}}
	request, err := UpdateRequest(svc, "--image a:2")
	if err != nil || request.GetLoginFrom() != controlpb.UpdateServiceRequest_LOGIN_FROM_SPEC {
		t.Errorf("request = %v, %v; want the login of the current spec", request, err)
	}
}
