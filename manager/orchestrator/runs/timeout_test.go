package runs

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const runTimeout = 20 * time.Second

func TestTimeoutFreesTheSchedule(t *testing.T) {
	w := newWorld(t, &policy{Schedule: eachMinute, RunTimeout: durationpb.New(runTimeout)}, time.Hour)
	w.pass(79)
	w.expect("1 running 01:00", 1)
	if due, _ := w.Due(); due.Sub(w.Now) != time.Second {
		t.Errorf("next check in %v, want 1s", due.Sub(w.Now))
	}
	w.pass(1)
	w.expect("1 failed 01:00", 1)
	if task := slices.Collect(w.State.Tasks())[0]; lifecycle.Wanted(task) || task.GetDesiredReason() != "run 1 timed out after 20s" {
		t.Errorf("desired state %v with reason %q, want the task stopped for the timeout", task.GetDesired(), task.GetDesiredReason())
	}
	w.pass(40)
	w.expect("1 failed 01:00, 2 running 02:00", 2)
}

// TestTimeout uses jobs that have no schedule. Their tasks take 15 s, and their runs time out after 20 s.
func TestTimeout(t *testing.T) {
	scale := func(w *world, n uint32) { w.Put("job", func(s *clusterpb.ServiceSpec) { spec.SetReplicas(s, n) }) }
	serial := func(s *clusterpb.ServiceSpec) {
		s.GetReplicatedJob().Completions, s.GetReplicatedJob().MaxConcurrent = 3, 1
	}
	for name, tt := range map[string]struct {
		edit     func(*clusterpb.ServiceSpec)
		then     func(*world)
		tasks    int
		timedOut bool
	}{
		"the limit covers all slots": {serial, func(*world) {}, 2, true},
		"scaling does not reopen a run that timed out": {serial, func(w *world) {
			w.pass(30)
			scale(w, 4)
		}, 2, true},
		"a task that cannot be placed": {func(s *clusterpb.ServiceSpec) {
			s.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.id==c"}}
		}, func(*world) {}, 1, true},
		"a run reopened by scaling gets the full timeout": {func(*clusterpb.ServiceSpec) {}, func(w *world) {
			w.pass(60)
			scale(w, 2)
		}, 2, false},
		"a run reopened by a new node gets the full timeout": {global, func(w *world) {
			w.pass(60)
			w.AddNode("c")
		}, 3, false},
		"a resumed run gets the full timeout": {func(*clusterpb.ServiceSpec) {}, func(w *world) {
			w.pass(10)
			w.Apply(state.PauseService(w.Service("job"), true))
			w.pass(60)
			w.Apply(state.PauseService(w.Service("job"), false))
		}, 2, false},
		"a run that completed without a leader": {func(*clusterpb.ServiceSpec) {}, func(w *world) {
			w.Now = w.Now.Add(time.Minute)
			w.Observe(slices.Collect(w.State.Tasks())[0], lifecycle.Complete)
		}, 1, false},
		"a new leader's clock is behind": {serial, func(w *world) {
			w.Apply(state.PauseService(w.Service("job"), true))
			w.Apply(state.PauseService(w.Service("job"), false))
			w.Now = w.Now.Add(-time.Hour)
			w.Apply(state.SetClock())
		}, 2, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, &policy{RunTimeout: durationpb.New(runTimeout)}, 15*time.Second, tt.edit)
			tt.then(w)
			w.pass(60)
			run, tasks := job.Current(w.status()), slices.Collect(w.State.Tasks())
			if job.TimedOut(run) != tt.timedOut || (run.GetState() == job.Completed) == tt.timedOut || len(tasks) != tt.tasks || slices.ContainsFunc(tasks, lifecycle.Wanted) {
				t.Errorf("the run is %v with %d tasks, want %d finished tasks; timed out: %t", run, len(tasks), tt.tasks, tt.timedOut)
			}
		})
	}
}
