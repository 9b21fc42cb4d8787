package stats

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	statspb "github.com/muster/muster/proto/stats/v1"
	"github.com/muster/muster/proto/usage"
)

// machine is a node whose containers each use one core and 100 bytes.
type machine struct {
	*Sampler
	t     *testing.T
	has   []*clusterpb.Task
	reads atomic.Int64
	err   error
	takes time.Duration
	log   strings.Builder
}

func onMachine(t *testing.T, f func(m *machine)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := &machine{t: t}
		m.Sampler = New(Config{Meter: m, Log: slog.New(slog.NewTextHandler(&m.log, nil)), Tasks: m.each})
		f(m)
	})
}

func (m *machine) each(yield func(*clusterpb.Task, *clusterpb.TaskStatus) bool) {
	for _, t := range m.has {
		yield(t, t.GetStatus())
	}
}

func (m *machine) Container(*clusterpb.Task, int) (*statspb.Sample, error) {
	m.reads.Add(1)
	time.Sleep(m.takes)
	return &statspb.Sample{CpuNanos: uint64(time.Since(m.epoch)), MemoryBytes: 100}, m.err
}

func (*machine) Network(*clusterpb.Task, uint32) (*statspb.Sample, error) {
	return &statspb.Sample{SentBytes: 7}, nil
}

func (*machine) NodeMemory() int64 { return 1000 }

func (m *machine) start(id, service string) *clusterpb.Task {
	t := &clusterpb.Task{Id: id, ServiceId: service, Status: &clusterpb.TaskStatus{
		State: lifecycle.Running, Containers: []*clusterpb.ContainerStatus{{State: pod.Running}},
	}}
	m.has = append(m.has, t)
	return t
}

func (m *machine) list(r *statspb.ListStatsRequest) []*statspb.TaskStats {
	m.t.Helper()
	resp, err := m.ListStats(m.t.Context(), r)
	if err != nil {
		m.t.Fatal(err)
	}
	return resp.GetTasks()
}

// want compares a response with a string of each task's ID and the ages of its samples.
func (m *machine) want(r *statspb.ListStatsRequest, want string) {
	m.t.Helper()
	var words []string
	for _, t := range m.list(r) {
		words = append(words, t.GetTaskId())
		for _, s := range t.GetSamples() {
			words = append(words, time.Since(s.GetAt().AsTime()).String())
		}
	}
	if got := strings.Join(words, " "); got != want {
		m.t.Errorf("%v: %q, want %q", r, got, want)
	}
}

func (m *machine) wantLatest(want *statspb.Sample) {
	m.t.Helper()
	got := usage.Latest(m.list(&statspb.ListStatsRequest{Ended: true})[0])
	if got.At = nil; !proto.Equal(got, want) {
		m.t.Errorf("%v, want %v", got, want)
	}
}

func over(window, step time.Duration) *statspb.ListStatsRequest {
	return &statspb.ListStatsRequest{Window: durationpb.New(window), Step: durationpb.New(step)}
}

func TestWindows(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.start("a", "web")
		go func() { _ = m.Run(m.t.Context()) }()
		time.Sleep(13 * time.Second)
		m.want(over(time.Hour, 0), "a 13s 3s 0s")
		time.Sleep(2 * time.Hour)
		m.want(nil, "a 3s 0s")
		m.want(over(30*time.Second, 0), "a 33s 23s 13s 3s 0s")
		m.want(over(time.Hour, 20*time.Minute), "a 1h0m3s 40m13s 20m13s 13s 0s")
		if rate, _ := usage.Mean(m.list(over(time.Hour, 0))[0]); rate.Cores != 1 {
			t.Errorf("%+v, want one core", rate)
		}
	})
}

func TestStalledSamplerReportsNoPeakOfCPU(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.start("a", "web")
		go func() { _ = m.Run(m.t.Context()) }()
		time.Sleep(time.Second)
		m.lock()
		time.Sleep(5*time.Minute + 4*time.Second)
		m.unlock()
		time.Sleep(6 * time.Second)
		means, ok := m.TakeMeans()
		if !ok || math.Abs(float64(means["web"].GetPoints()[0].GetCores())-1) > 0.001 {
			t.Errorf("got %v, want one core", means)
		}
	})
}

func TestFrequentCallsShareMeasurements(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.start("a", "web")
		m.want(nil, "a 0s")
		for range 150 {
			time.Sleep(100 * time.Millisecond)
			m.list(nil)
		}
		m.want(nil, "a 500ms 0s")
		m.want(over(time.Minute, 0), "a 15s 5s 0s")
		if m.reads.Load() != 31 {
			t.Errorf("%d measurements in 15 s", m.reads.Load())
		}
	})
}

func TestNoRateOverTooShortInterval(t *testing.T) {
	onMachine(t, func(m *machine) {
		time.Sleep(usage.Period - time.Millisecond)
		m.start("a", "web")
		m.list(nil)
		time.Sleep(time.Millisecond)
		m.want(nil, "a 0s")
		m.want(over(time.Minute, 0), "a 0s")
	})
}

func TestOnlySelectedTasksAreMeasured(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.start("c", "db")
		m.start("b", "db")
		m.start("a", "web")
		m.want(&statspb.ListStatsRequest{ServiceIds: []string{"web"}, TaskIds: []string{"c"}}, "a 0s c 0s")
		if m.reads.Load() != 2 {
			t.Errorf("%d measurements", m.reads.Load())
		}
		first, _ := m.ListStats(m.t.Context(), &statspb.ListStatsRequest{PageSize: 2})
		m.want(&statspb.ListStatsRequest{PageToken: first.GetNextPageToken()}, "c 0s")
	})
}

func TestAPodIsTheSumOfItsContainers(t *testing.T) {
	onMachine(t, func(m *machine) {
		a := m.start("a", "web")
		a.Spec = &clusterpb.TaskSpec{
			Limits:     &clusterpb.Resources{MemoryBytes: 300, NanoCpus: 1e9},
			Containers: []*clusterpb.ContainerSpec{{}, {Role: pod.Init}, {Role: pod.Sidecar, Limits: &clusterpb.Resources{MemoryBytes: 200}}},
		}
		a.Status.Containers = []*clusterpb.ContainerStatus{{}, {State: pod.Running}}
		time.Sleep(time.Second)
		m.wantLatest(&statspb.Sample{CpuNanos: 1e9, MemoryBytes: 100, SentBytes: 7})

		a.Status.Containers = []*clusterpb.ContainerStatus{{State: pod.Starting}, {State: pod.Exited}, {State: pod.Running}}
		time.Sleep(time.Second)
		m.wantLatest(&statspb.Sample{CpuNanos: 5e9, MemoryBytes: 200, SentBytes: 7})
		if got := m.Running()[0]; got.GetLimitMemoryBytes() != 500 || got.GetLimitNanoCpus() != 0 {
			t.Errorf("limits of %v", got)
		}
		each := m.list(&statspb.ListStatsRequest{Containers: true})[0].GetContainers()
		if len(each) != 3 || each[0].GetMemoryBytes() != 100 || each[1].GetMemoryBytes() != 0 || each[2].GetMemoryBytes() != 100 {
			t.Errorf("containers: %v", each)
		}

		a.Status = &clusterpb.TaskStatus{State: lifecycle.Failed, Containers: []*clusterpb.ContainerStatus{{OomKilled: true}}}
		m.wantLatest(&statspb.Sample{CpuNanos: 5e9, SentBytes: 7, OomKills: 1})
	})
}

func TestCountersSurviveARestartInPlace(t *testing.T) {
	onMachine(t, func(m *machine) {
		a := m.start("a", "web")
		time.Sleep(3 * time.Second)
		m.wantLatest(&statspb.Sample{CpuNanos: 3e9, MemoryBytes: 100, SentBytes: 7})

		a.Status.Containers = []*clusterpb.ContainerStatus{{State: pod.Running, Restarts: 1, LastExit: &clusterpb.ContainerExit{OomKilled: true}}}
		time.Sleep(time.Second)
		m.wantLatest(&statspb.Sample{CpuNanos: 3e9 + 4e9, MemoryBytes: 100, SentBytes: 7, OomKills: 1})
	})
}

func TestFinishedTasksAreLimitedByCountAndAge(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.start("0 first", "job")
		m.list(nil)
		m.has = nil
		for i := range maxEnded {
			m.start(fmt.Sprint(i+1), "job")
		}
		m.list(nil)
		time.Sleep(time.Second)
		m.has = nil
		m.want(nil, "")
		ended := &statspb.ListStatsRequest{Ended: true}
		if got := m.list(ended); len(got) != maxEnded || got[0].GetTaskId() != "1" {
			t.Errorf("%d tasks, the first is %v", len(got), got[0])
		}
		time.Sleep(usage.Retention + time.Second)
		m.want(ended, "")
	})
}

func TestFailureIsLoggedOnceAndAddsNoSample(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.start("a", "web")
		for _, m.err = range []error{fs.ErrNotExist, errors.New("broken"), errors.New("again")} {
			m.want(nil, "")
		}
		if got := m.log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "broken") {
			t.Errorf("log: %s", got)
		}
	})
}

func TestHungReadDoesNotBlockOtherCallers(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.start("a", "web")
		m.takes = time.Minute
		go m.Running()
		synctest.Wait()
		if _, err := m.ListStats(m.t.Context(), nil); !errdefs.IsUnavailable(err) || m.Running() != nil {
			t.Errorf("error %v, want no tasks and Unavailable", err)
		}
		time.Sleep(m.takes)
	})
}

func TestBadRequestsAreRejected(t *testing.T) {
	for _, r := range []*statspb.ListStatsRequest{
		over(-1, 0), over(2*time.Hour, 0), over(0, -1), {PageSize: -1}, {TaskIds: make([]string, maxIDs+1)},
	} {
		if _, err := New(Config{}).ListStats(t.Context(), r); !errdefs.IsInvalidArgument(err) {
			t.Errorf("%v: %v", r, err)
		}
	}
}
