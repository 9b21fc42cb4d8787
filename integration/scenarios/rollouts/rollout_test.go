package rollouts

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// rollout is a test fixture: the service web with serving tasks of image v1.
type rollout struct {
	*cluster.Cluster
	t        *testing.T
	ctx      context.Context
	replicas int
	started  uint64 // state index at which the service had converged
}

// withRollout starts a cluster with the service web, and then calls f.
func withRollout(t *testing.T, replicas uint32, cfg *clusterpb.UpdateConfig, f func(r *rollout), edit ...func(*clusterpb.ServiceSpec)) {
	t.Helper()
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("v1", scenario.SlowImage())
		c.Script("v2", scenario.SlowImage())
		c.CreateService("web", replicas, func(s *clusterpb.ServiceSpec) {
			s.Update = cfg
			s.Rollback = proto.CloneOf(cfg)
			s.Rollback.FailureAction = clusterpb.UpdateConfig_FAILURE_ACTION_PAUSE
			s.Rollback.Canary, s.Rollback.IgnoreTraffic, s.Rollback.Bake = 0, false, nil
			for _, f := range edit {
				f(s)
			}
		})
		c.Eventually("the service to run", func() bool { return len(c.Serving("web")) == int(replicas) })
		time.Sleep(10 * time.Second)
		f(&rollout{Cluster: c, t: t, ctx: ctx, replicas: int(replicas), started: c.State().Index})
	})
}

// update starts an update to image v2.
func (r *rollout) update(edit ...func(*clusterpb.ServiceSpec)) {
	r.t.Helper()
	r.UpdateService("web", func(s *clusterpb.ServiceSpec) {
		pod.Main(s.Task).Image = "v2"
		for _, f := range edit {
			f(s)
		}
	})
}

func (r *rollout) state() clusterpb.UpdateStatus_State {
	return r.Service("web").GetUpdate().GetState()
}

// awaitState waits until the rollout is in a state.
func (r *rollout) awaitState(want clusterpb.UpdateStatus_State) {
	r.t.Helper()
	r.Within(30*time.Minute, "the rollout to be "+want.String(), func() bool { return r.state() == want })
}

// control pauses, resumes or promotes.
func (r *rollout) control(action controlpb.ControlRolloutRequest_Action) {
	r.t.Helper()
	if _, err := scenario.Services(r.Control()).ControlRollout(r.ctx, &controlpb.ControlRolloutRequest{Service: "web", Action: action}); err != nil {
		r.t.Fatal(err)
	}
}

// images counts the serving tasks by image.
func (r *rollout) images() map[string]int {
	n := make(map[string]int)
	for _, t := range r.Serving("web") {
		n[pod.Main(t.GetSpec()).GetImage()]++
	}
	return n
}

// expectServing waits until the given number of tasks per image are serving, and checks that the numbers are the same a
// minute later.
func (r *rollout) expectServing(want map[string]int) {
	r.t.Helper()
	r.Eventually(fmt.Sprintf("%v to serve", want), func() bool { return cmp.Equal(want, r.images()) })
	time.Sleep(time.Minute)
	if diff := cmp.Diff(want, r.images()); diff != "" {
		r.t.Errorf("serving tasks by image (-want +got):\n%s", diff)
	}
}

// v2TasksPerSlot returns how many tasks of image v2 each slot ever had.
func (r *rollout) v2TasksPerSlot() map[uint32]int {
	n, seen := make(map[uint32]int), make(map[string]bool)
	for s := range r.History() {
		for t := range s.Tasks() {
			if !seen[t.GetId()] && pod.Main(t.GetSpec()).GetImage() == "v2" {
				seen[t.GetId()] = true
				n[t.GetSlot()]++
			}
		}
	}
	return n
}

// minServing returns the lowest number of serving slots since the service converged.
func (r *rollout) minServing() int {
	least := r.replicas
	for s := range r.History() {
		if s.Index < r.started {
			continue
		}
		serving := make(map[uint32]bool)
		for t := range s.Tasks() {
			if t.GetServiceName() == "web" && lifecycle.Serving(t) && !t.GetCanary() {
				serving[t.GetSlot()] = true
			}
		}
		least = min(least, len(serving))
	}
	return least
}

// oncePerSlot returns the expected counts for one v2 task in each slot.
func oncePerSlot(slots int) map[uint32]int {
	n := make(map[uint32]int)
	for i := range slots {
		n[uint32(i+1)] = 1
	}
	return n
}

// TestUpdate checks that an update replaces every slot once, and that the number of serving slots
// never drops below the configured minimum.
func TestUpdate(t *testing.T) {
	tests := map[string]struct {
		cfg   *clusterpb.UpdateConfig
		least int
	}{
		"one at a time": {&clusterpb.UpdateConfig{Monitor: scenario.Seconds(0)}, 5},
		"two at a time": {&clusterpb.UpdateConfig{Parallelism: proto.Uint32(2), Monitor: scenario.Seconds(1), Delay: scenario.Seconds(0.5)}, 4},
		"all at once":   {&clusterpb.UpdateConfig{Parallelism: proto.Uint32(0), Monitor: scenario.Seconds(1)}, 0},
		"start-first":   {&clusterpb.UpdateConfig{Order: clusterpb.UpdateConfig_ORDER_START_FIRST, Parallelism: proto.Uint32(2), Monitor: scenario.Seconds(1)}, 6},
		"start-first, all at once": {
			&clusterpb.UpdateConfig{Order: clusterpb.UpdateConfig_ORDER_START_FIRST, Parallelism: proto.Uint32(0)}, 6,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			withRollout(t, 6, tt.cfg, func(r *rollout) {
				r.update()
				r.awaitState(scenario.Completed)
				r.expectServing(map[string]int{"v2": 6})
				if diff := cmp.Diff(oncePerSlot(6), r.v2TasksPerSlot()); diff != "" {
					t.Errorf("new tasks by slot (-want +got):\n%s", diff)
				}
				if got := r.minServing(); got < tt.least {
					t.Errorf("only %d slots served at a time, want %d", got, tt.least)
				}
			})
		})
	}
}

// TestUpdateWithoutTaskChangesReplacesNoTasks checks that changes that do not affect tasks replace
// none of them.
func TestUpdateWithoutTaskChangesReplacesNoTasks(t *testing.T) {
	withRollout(t, 4, &clusterpb.UpdateConfig{}, func(r *rollout) {
		before := scenario.IDs(r.Serving("web"))
		r.UpdateService("web", func(s *clusterpb.ServiceSpec) { s.Labels = map[string]string{"team": "a"} })
		time.Sleep(time.Minute)
		r.UpdateService("web", func(s *clusterpb.ServiceSpec) { s.Update = &clusterpb.UpdateConfig{Delay: scenario.Seconds(3)} })
		time.Sleep(time.Minute)
		r.UpdateService("web", func(s *clusterpb.ServiceSpec) {
			s.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.role==worker"}}
		})
		time.Sleep(time.Minute)
		scenario.Scale(r.ctx, t, r.Cluster, "web", 6)
		time.Sleep(time.Minute)
		if now := scenario.IDs(r.Serving("web")); len(now) != 6 || !scenario.ContainsAll(now, before...) {
			t.Errorf("tasks changed from %v to %v", before, now)
		}
	})
}

// TestSecondUpdateSupersedesFirst checks that a second update supersedes the first. Only slots with
// tasks of the second spec count as updated.
func TestSecondUpdateSupersedesFirst(t *testing.T) {
	withRollout(t, 6, &clusterpb.UpdateConfig{Delay: scenario.Seconds(5)}, func(r *rollout) {
		r.Script("v3", scenario.SlowImage())
		r.update()
		r.Eventually("half the update", func() bool { return r.images()["v2"] == 3 })
		r.UpdateService("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v3" })
		r.awaitState(scenario.Completed)
		r.expectServing(map[string]int{"v3": 6})
		if got := r.minServing(); got < 4 { // each rollout may take one slot down
			t.Errorf("only %d slots served at a time", got)
		}
	})
}

// TestPauseAndResume checks that a paused rollout stays paused until it is resumed.
func TestPauseAndResume(t *testing.T) {
	withRollout(t, 6, &clusterpb.UpdateConfig{Delay: scenario.Seconds(5)}, func(r *rollout) {
		r.update()
		r.Eventually("two slots", func() bool { return r.images()["v2"] == 2 })
		r.control(controlpb.ControlRolloutRequest_ACTION_PAUSE)
		time.Sleep(time.Minute)
		stood := r.images()
		leader := r.Leader()
		r.Crash(leader)
		time.Sleep(10 * time.Minute)
		r.Restart(leader)
		if diff := cmp.Diff(stood, r.images()); diff != "" || stood["v1"] < 3 {
			t.Errorf("tasks while paused (-before +after):\n%s", diff)
		}
		r.control(controlpb.ControlRolloutRequest_ACTION_RESUME)
		r.awaitState(scenario.Completed)
		r.expectServing(map[string]int{"v2": 6})
		if diff := cmp.Diff(oncePerSlot(6), r.v2TasksPerSlot()); diff != "" {
			t.Errorf("new tasks by slot (-want +got):\n%s", diff)
		}
	})
}

// TestBulkResumeAfterALongPause checks that a task created before the pause does not miss its progress
// deadline.
func TestBulkResumeAfterALongPause(t *testing.T) {
	needs.Bulk(t)
	withRollout(t, 2, &clusterpb.UpdateConfig{ProgressDeadline: scenario.Seconds(60), Monitor: scenario.Seconds(1)}, func(r *rollout) {
		late := scenario.SlowImage()
		late.PrepareDelay = 10*time.Minute + 30*time.Second
		r.Script("v2", late)
		r.update()
		r.Eventually("a new task to be prepared", func() bool {
			return slices.ContainsFunc(r.Tasks("web"), func(t *clusterpb.Task) bool { return t.GetStatus().GetState() == lifecycle.Preparing })
		})
		r.control(controlpb.ControlRolloutRequest_ACTION_PAUSE)
		r.Script("v2", scenario.SlowImage()) // for later tasks
		time.Sleep(10 * time.Minute)
		r.control(controlpb.ControlRolloutRequest_ACTION_RESUME)
		r.awaitState(scenario.Completed)
		r.expectServing(map[string]int{"v2": 2})
	})
}

// TestRollbackByTheUser rolls back to the previous spec and to an older one.
func TestRollbackByTheUser(t *testing.T) {
	withRollout(t, 4, &clusterpb.UpdateConfig{}, func(r *rollout) {
		r.Script("v3", scenario.SlowImage())
		back := func(to uint64) {
			t.Helper()
			if _, err := scenario.Services(r.Control()).RollbackService(r.ctx, &controlpb.RollbackServiceRequest{Service: "web", To: to}); err != nil {
				t.Fatal(err)
			}
			r.awaitState(scenario.RollbackCompleted)
		}
		r.update()
		r.awaitState(scenario.Completed)
		back(0)
		r.expectServing(map[string]int{"v1": 4})
		r.UpdateService("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v3" })
		r.awaitState(scenario.Completed)
		for _, h := range r.Service("web").GetHistory() {
			if pod.Main(h.GetSpec().GetTask()).GetImage() == "v2" {
				back(h.GetNumber())
				r.expectServing(map[string]int{"v2": 4})
				return
			}
		}
		t.Errorf("v2 is missing from the history: %v", r.Service("web").GetHistory())
	})
}
