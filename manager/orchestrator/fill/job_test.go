package fill

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/orchestrator/restart"
	"github.com/muster/muster/manager/orchestrator/slot"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

func replicatedJob(completions, concurrent uint32) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) {
		s.Mode = &clusterpb.ServiceSpec_ReplicatedJob{ReplicatedJob: &clusterpb.ReplicatedJobMode{Completions: completions, MaxConcurrent: concurrent}}
	}
}

func globalJob(s *clusterpb.ServiceSpec) {
	s.Mode = &clusterpb.ServiceSpec_GlobalJob{GlobalJob: new(clusterpb.GlobalJobMode)}
}

// runner simulates jobs. Each task exits after running for a second.
type runner struct {
	*controltest.World

	t *testing.T
	// end returns a task's final state. If end is nil, tasks complete.
	end func(*clusterpb.Task) clusterpb.TaskState
	// most is the peak number of concurrent tasks. The "runs" field counts the finished tasks by slot.
	most int
	runs map[uint32]int
}

func newRunner(t *testing.T) *runner {
	t.Helper()
	r := &runner{World: controltest.New(t), t: t, runs: make(map[uint32]int)}
	for _, n := range []string{"a", "b", "c"} {
		r.AddNode(n)
	}
	return r
}

// run advances the simulation by a number of seconds.
func (r *runner) run(seconds int) {
	r.t.Helper()
	for range seconds {
		r.Settle(Controller(r.ID), restart.Controller(), scheduler.Controller())
		running := 0
		for t := range r.State.Tasks() {
			if t.GetStatus().GetState() == lifecycle.Running && t.GetDesired() <= lifecycle.Running {
				running++
			}
		}
		r.most = max(r.most, running)
		for t := range r.State.Tasks() {
			next := controltest.Next(t, r.State.Node)
			if next == lifecycle.Running && t.GetStatus().GetState() == lifecycle.Running {
				r.runs[t.GetSlot()]++
				if next = lifecycle.Complete; r.end != nil {
					next = r.end(t)
				}
			}
			if next != t.GetStatus().GetState() {
				r.Observe(t, next)
			}
		}
		r.Now = r.Now.Add(time.Second)
	}
}

// expect checks the number of desired tasks, the number of completed tasks, and the number of finished tasks in each
// slot.
func (r *runner) expect(desired, completed uint32, runs string) {
	r.t.Helper()
	d, c := slot.Tally(r.Service("job"), r.State.TasksOf("job"), r.State)
	if d != desired || c != completed || fmt.Sprint(r.runs) != runs {
		r.t.Errorf("%d to run, %d completed, runs %v; want %d, %d, %s", d, c, r.runs, desired, completed, runs)
	}
}

func TestJobRunsToCompletion(t *testing.T) {
	r := newRunner(t)
	r.Put("job", replicatedJob(5, 2))
	r.expect(2, 0, "map[]")
	r.run(30)
	r.expect(0, 5, "map[1:1 2:1 3:1 4:1 5:1]")
	if r.most != 2 {
		t.Errorf("%d tasks ran concurrently, want 2", r.most)
	}
	r.Put("job", func(s *clusterpb.ServiceSpec) { s.Labels = map[string]string{"a": "1"} })
	r.run(10)
	r.expect(0, 5, "map[1:1 2:1 3:1 4:1 5:1]") // a change that does not affect tasks does not rerun the job

	r.Put("job", replicatedJob(6, 2))
	r.run(10)
	r.expect(0, 6, "map[1:1 2:1 3:1 4:1 5:1 6:1]")
	r.Restart("job")
	r.run(30)
	r.expect(0, 6, "map[1:2 2:2 3:2 4:2 5:2 6:2]")
}

func TestJobThatFails(t *testing.T) {
	tests := map[string]struct {
		policy             *clusterpb.RestartPolicy
		desired, completed uint32
		runs               string
	}{
		"retried by default":         {&clusterpb.RestartPolicy{Delay: durationpb.New(time.Second)}, 0, 3, "map[1:1 2:3 3:1]"},
		"retried up to max attempts": {&clusterpb.RestartPolicy{Delay: durationpb.New(time.Second), MaxAttempts: 1}, 1, 2, "map[1:1 2:2 3:1]"},
		"condition none":             {&clusterpb.RestartPolicy{Condition: clusterpb.RestartPolicy_CONDITION_NONE}, 1, 2, "map[1:1 2:1 3:1]"},
		"condition on-failure":       {&clusterpb.RestartPolicy{Delay: durationpb.New(time.Second), Condition: clusterpb.RestartPolicy_CONDITION_ON_FAILURE}, 0, 3, "map[1:1 2:3 3:1]"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			r := newRunner(t)
			r.end = func(t *clusterpb.Task) clusterpb.TaskState {
				if t.GetSlot() == 2 && t.GetRestarted() < 2 {
					return lifecycle.Failed
				}
				return lifecycle.Complete
			}
			r.Put("job", func(s *clusterpb.ServiceSpec) {
				replicatedJob(3, 1)(s)
				s.Task.Restart = tt.policy
			})
			r.run(60)
			r.expect(tt.desired, tt.completed, tt.runs)
		})
	}
}

// TestUpdateRestartsJob checks that an update stops the old run's tasks and starts the job over.
func TestUpdateRestartsJob(t *testing.T) {
	r := newRunner(t)
	r.end = func(t *clusterpb.Task) clusterpb.TaskState {
		if pod.Main(t.GetSpec()).GetImage() == "v1" {
			return lifecycle.Running // forever
		}
		return lifecycle.Complete
	}
	r.Put("job", replicatedJob(3, 2))
	r.run(10)
	r.runs = make(map[uint32]int)
	r.Put("job", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v2" })
	r.run(30)
	r.expect(0, 3, "map[1:1 2:1 3:1]")
	if r.most > 2 {
		t.Errorf("%d tasks ran concurrently, want at most 2", r.most)
	}
	for task := range r.State.Tasks() {
		if !lifecycle.Ended(task.GetStatus().GetState()) {
			t.Errorf("task %v is still running", task)
		}
	}
}

// TestJobMovesOffItsNode checks that a job's task moves off a drained node, and never runs at the
// same time as its replacement.
func TestJobMovesOffItsNode(t *testing.T) {
	r := newRunner(t)
	r.end = func(*clusterpb.Task) clusterpb.TaskState { return lifecycle.Running }
	r.Put("job", replicatedJob(1, 0))
	r.run(5)
	for task := range r.State.Tasks() {
		r.EditNode(task.GetNodeId(), func(n *clusterpb.NodeSpec) { n.Availability = clusterpb.NodeSpec_AVAILABILITY_DRAIN })
	}
	r.run(5)
	if r.most != 1 {
		t.Errorf("%d tasks ran concurrently, want 1", r.most)
	}
	r.end = nil
	r.run(5)
	if _, completed := slot.Tally(r.Service("job"), r.State.TasksOf("job"), r.State); completed != 1 {
		t.Error("the job did not complete on another node")
	}
}

// TestGlobalJob checks that a global job runs once on each node, including nodes that join later.
func TestGlobalJob(t *testing.T) {
	r := newRunner(t)
	r.EditNode("c", func(n *clusterpb.NodeSpec) { n.Availability = clusterpb.NodeSpec_AVAILABILITY_PAUSE })
	r.Put("job", globalJob)
	r.run(10)
	r.expect(0, 2, "map[1:1 2:1]")
	r.AddNode("d")
	r.EditNode("c", func(n *clusterpb.NodeSpec) { n.Availability = clusterpb.NodeSpec_AVAILABILITY_ACTIVE })
	r.run(10)
	r.expect(0, 4, "map[1:1 2:1 3:1 4:1]")
	r.Restart("job")
	r.run(10)
	r.expect(0, 4, "map[1:2 2:2 3:2 4:2]")
}
