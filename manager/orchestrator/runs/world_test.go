package runs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/fill"
	"github.com/muster/muster/manager/orchestrator/reaper"
	"github.com/muster/muster/manager/orchestrator/restart"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
)

type policy = clusterpb.JobPolicy

// world is a cluster of two nodes with one job, "job". Its clock starts at midnight.
type world struct {
	*controltest.World

	t *testing.T
	// takes is how long a task runs; ends is its final state.
	takes time.Duration
	ends  clusterpb.TaskState
}

// stopping is how long a task takes to stop after a stop request.
const stopping = 5 * time.Second

func newWorld(t *testing.T, p *policy, takes time.Duration, edits ...func(*clusterpb.ServiceSpec)) *world {
	t.Helper()
	w := &world{World: controltest.New(t), t: t, takes: takes, ends: lifecycle.Complete}
	w.AddNode("a")
	w.AddNode("b")
	w.Put("job", func(s *clusterpb.ServiceSpec) {
		s.Mode = &clusterpb.ServiceSpec_ReplicatedJob{ReplicatedJob: &clusterpb.ReplicatedJobMode{Completions: 1}}
		s.Job, s.Task.Restart = p, &clusterpb.RestartPolicy{Condition: clusterpb.RestartPolicy_CONDITION_NONE}
		for _, edit := range edits {
			edit(s)
		}
	})
	w.work()
	return w
}

func global(s *clusterpb.ServiceSpec) {
	s.Mode = &clusterpb.ServiceSpec_GlobalJob{GlobalJob: new(clusterpb.GlobalJobMode)}
}

// pass lets managers and workers work for a number of seconds.
func (w *world) pass(seconds int) {
	w.t.Helper()
	for range seconds {
		w.Now = w.Now.Add(time.Second)
		w.work()
	}
}

// work does all work that is due now. Tasks of two runs must never run concurrently.
func (w *world) work() {
	w.t.Helper()
	for before := -1; before != w.Changes; {
		before = w.Changes
		w.Settle(Controller(), fill.Controller(w.ID), restart.Controller(), scheduler.Controller(), reaper.Controller())
		running := make(map[uint64]bool)
		for t := range w.State.Tasks() {
			if slot.Stopped(t, w.State.Node) {
				continue
			}
			running[t.GetRun()] = true
			if next := w.next(t); next != t.GetStatus().GetState() {
				w.Observe(t, next)
			}
		}
		if len(running) > 1 {
			w.t.Fatalf("runs %v overlap at %v", running, w.Now)
		}
	}
}

// next returns the state that a task's worker reports next.
func (w *world) next(t *clusterpb.Task) clusterpb.TaskState {
	switch {
	case lifecycle.Serving(t) && slot.Uptime(t, w.Now) >= w.takes:
		return w.ends
	case !lifecycle.Wanted(t) && w.Now.Sub(t.GetDesiredAt().AsTime()) < stopping:
		return t.GetStatus().GetState()
	}
	return controltest.Next(t, w.State.Node)
}

func (w *world) status() *clusterpb.JobStatus { return w.Service("job").GetJob() }

// expect checks the runs, each as "NUMBER STATE MM:SS" with its start time, and the number of
// tasks.
func (w *world) expect(want string, tasks int) {
	w.t.Helper()
	var lines []string
	for _, r := range job.All(w.status()) {
		line := fmt.Sprint(r.GetNumber(), " ", docker.RunState(r))
		if r.GetStartedAt() != nil {
			line += r.GetStartedAt().AsTime().Format(" 04:05")
		}
		lines = append(lines, line)
	}
	if got, n := strings.Join(lines, ", "), len(slices.Collect(w.State.Tasks())); got != want || n != tasks {
		w.t.Errorf("runs are %q with %d tasks, want %q with %d", got, n, want, tasks)
	}
}
