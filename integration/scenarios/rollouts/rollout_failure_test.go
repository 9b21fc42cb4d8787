package rollouts

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

// The failure modes of image v2.
func crashes() executortest.Behaviour {
	b := scenario.SlowImage()
	b.ExitAfter, b.Exit = 300*time.Millisecond, scenario.Exit(1)
	return b
}

func neverHealthy() executortest.Behaviour {
	b := scenario.SlowImage()
	b.HealthyAfter = time.Hour * 24
	b.Health = &clusterpb.HealthCheck{Test: []string{"CMD", "true"}, Interval: scenario.Seconds(1), Retries: 2}
	return b
}

func neverReady() executortest.Behaviour { return executortest.Behaviour{PrepareDelay: time.Hour} }

// TestBulkFailedUpdatePauses checks that a failed update pauses after the first slot.
func TestBulkFailedUpdatePauses(t *testing.T) {
	needs.Bulk(t)
	for name, b := range map[string]executortest.Behaviour{"crashes": crashes(), "unhealthy": neverHealthy(), "stuck": neverReady()} {
		t.Run(name, func(t *testing.T) {
			cfg := &clusterpb.UpdateConfig{ProgressDeadline: scenario.Seconds(30), Monitor: scenario.Seconds(1)}
			withRollout(t, 4, cfg, func(r *rollout) {
				r.Script("v2", b)
				r.update()
				r.Within(time.Minute, "the update to pause", func() bool { return r.state() == scenario.Paused })
				time.Sleep(10 * time.Minute)
				old := 3
				if name == "stuck" {
					old = 4 // no task stops for a successor that is not prepared
				}
				if got := r.images(); got["v1"] != old || r.state() != scenario.Paused || len(r.v2TasksPerSlot()) != 1 {
					t.Errorf("tasks by image %v, state %v, new tasks by slot %v; want %d of v1, paused, and one slot with new tasks", got, r.state(), r.v2TasksPerSlot(), old)
				}
				if msg := r.Service("web").GetUpdate().GetMessage(); msg == "" {
					t.Error("the paused update has no message")
				}
				// An update to a working image continues from the paused state.
				r.Script("v3", scenario.SlowImage())
				r.UpdateService("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "v3" })
				r.awaitState(scenario.Completed)
				r.expectServing(map[string]int{"v3": 4})
				if got := r.minServing(); got < 2 {
					t.Errorf("only %d slots served at a time", got)
				}
			})
		})
	}
}

// TestFailedUpdateRollsBack checks that a failed update automatically rolls back to the previous
// spec.
func TestFailedUpdateRollsBack(t *testing.T) {
	for name, b := range map[string]executortest.Behaviour{"crashes": crashes(), "unhealthy": neverHealthy(), "stuck": neverReady()} {
		for _, order := range []clusterpb.UpdateConfig_Order{clusterpb.UpdateConfig_ORDER_STOP_FIRST, clusterpb.UpdateConfig_ORDER_START_FIRST} {
			t.Run(name+" "+order.String(), func(t *testing.T) {
				cfg := &clusterpb.UpdateConfig{
					FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK, ProgressDeadline: scenario.Seconds(30),
					Parallelism: proto.Uint32(2), Order: order, Monitor: scenario.Seconds(1),
				}
				withRollout(t, 5, cfg, func(r *rollout) {
					r.Script("v2", b)
					before := scenario.IDs(r.Serving("web"))
					r.update()
					r.awaitState(scenario.RollbackCompleted)
					r.expectServing(map[string]int{"v1": 5})
					want := 3
					if order == clusterpb.UpdateConfig_ORDER_START_FIRST {
						want = 5
						if !scenario.ContainsAll(scenario.IDs(r.Serving("web")), before...) {
							t.Error("old tasks were replaced although no new task stayed up")
						}
					}
					if got := r.minServing(); got < want {
						t.Errorf("only %d slots served at a time, want %d", got, want)
					}
					if got := pod.Main(r.Service("web").GetSpec().GetTask()).GetImage(); got != "v1" {
						t.Errorf("spec image = %s, want v1", got)
					}
				})
			})
		}
	}
}

// TestFailedUpdateContinues checks that a failed update covers all slots if the failure action is
// continue.
func TestFailedUpdateContinues(t *testing.T) {
	cfg := &clusterpb.UpdateConfig{FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_CONTINUE, Monitor: scenario.Seconds(1)}
	withRollout(t, 4, cfg, func(r *rollout) {
		r.Script("v2", crashes())
		r.update()
		r.awaitState(scenario.Completed)
		if got := r.v2TasksPerSlot(); len(got) != 4 {
			t.Errorf("new tasks by slot: %v", got)
		}
		failed := 0
		for _, p := range r.Service("web").GetUpdate().GetProgress() {
			if p.GetFailed() {
				failed++
			}
		}
		if failed != 4 {
			t.Errorf("%d slots count as failed, want 4: %v", failed, r.Service("web").GetUpdate())
		}
	})
}

// TestMaxFailureRatio: the update completes if one of four slots fails, and pauses if two fail.
func TestMaxFailureRatio(t *testing.T) {
	for bad, want := range map[int]clusterpb.UpdateStatus_State{1: scenario.Completed, 2: scenario.Paused} {
		t.Run(want.String(), func(t *testing.T) {
			withRollout(t, 4, &clusterpb.UpdateConfig{MaxFailureRatio: 0.25, Monitor: scenario.Seconds(2)}, func(r *rollout) {
				seen := 0
				r.update()
				// The first new tasks crash once; their replacements keep running.
				for seen < bad {
					time.Sleep(50 * time.Millisecond)
					for _, task := range r.Serving("web") {
						if pod.Main(task.GetSpec()).GetImage() == "v2" && task.GetAttempt() == 0 && seen < bad {
							r.Node(task.GetNodeId()).Runtime.End(task.GetId(), scenario.Exit(1))
							seen++
							time.Sleep(time.Second)
						}
					}
				}
				r.awaitState(want)
			})
		})
	}
}

// TestMonitor checks that a failure counts only within the slot's monitor period.
func TestMonitor(t *testing.T) {
	for monitor, want := range map[float64]clusterpb.UpdateStatus_State{5: scenario.Paused, 1: scenario.Completed} {
		t.Run(want.String(), func(t *testing.T) {
			withRollout(t, 2, &clusterpb.UpdateConfig{Monitor: scenario.Seconds(monitor)}, func(r *rollout) {
				b := scenario.SlowImage()
				b.ExitAfter, b.Exit = 3*time.Second, scenario.Exit(1)
				r.Script("v2", b)
				r.update()
				r.awaitState(want)
			})
		})
	}
}

// TestLostNodeDoesNotFailUpdate checks that the update continues on the remaining nodes.
func TestLostNodeDoesNotFailUpdate(t *testing.T) {
	withRollout(t, 6, &clusterpb.UpdateConfig{Monitor: scenario.Seconds(5)}, func(r *rollout) {
		r.update()
		r.Eventually("two slots", func() bool { return r.images()["v2"] == 2 })
		for _, task := range r.Serving("web") {
			if pod.Main(task.GetSpec()).GetImage() == "v2" {
				r.PowerOff(r.Node(task.GetNodeId()))
				break
			}
		}
		r.awaitState(scenario.Completed)
		r.expectServing(map[string]int{"v2": 6})
	})
}

// TestCanary runs two canaries next to the old tasks and waits for approval.
func TestCanary(t *testing.T) {
	manual := &clusterpb.UpdateConfig{Canary: 2, Monitor: scenario.Seconds(2), Parallelism: proto.Uint32(0)}
	withRollout(t, 4, manual, func(r *rollout) {
		before := scenario.IDs(r.Serving("web"))
		r.update()
		r.awaitState(scenario.AtCanary)
		leader := r.Leader()
		r.Crash(leader)
		time.Sleep(10 * time.Minute)
		r.Restart(leader)
		if got := r.images(); got["v1"] != 4 || got["v2"] != 2 || !scenario.ContainsAll(scenario.IDs(r.Serving("web")), before...) {
			t.Errorf("serving tasks while the canaries wait = %v, want the 4 original tasks and 2 of v2", got)
		}
		r.control(controlpb.ControlRolloutRequest_ACTION_PROMOTE)
		r.awaitState(scenario.Completed)
		r.expectServing(map[string]int{"v2": 4})
		if got := r.v2TasksPerSlot(); got[1]+got[2]+got[3]+got[4] != 4 {
			t.Errorf("new tasks by slot: %v", got)
		}
	})
}

// TestCanaryIsPromotedAutomatically covers the automatic promotion policy.
func TestCanaryIsPromotedAutomatically(t *testing.T) {
	auto := &clusterpb.UpdateConfig{Canary: 2, Promote: clusterpb.UpdateConfig_PROMOTE_AUTO, Monitor: scenario.Seconds(2)}
	withRollout(t, 4, auto, func(r *rollout) {
		r.update()
		r.awaitState(scenario.Completed)
		r.expectServing(map[string]int{"v2": 4})
	})
}

// TestFailedCanaryIsRolledBack checks that a failed canary is rolled back without replacing any old
// task.
func TestFailedCanaryIsRolledBack(t *testing.T) {
	for name, b := range map[string]executortest.Behaviour{"crashes": crashes(), "unhealthy": neverHealthy()} {
		t.Run(name, func(t *testing.T) {
			withRollout(t, 4, &clusterpb.UpdateConfig{Canary: 2, Monitor: scenario.Seconds(2)}, func(r *rollout) {
				r.Script("v2", b)
				before := scenario.IDs(r.Serving("web"))
				r.update()
				r.awaitState(scenario.RollbackCompleted)
				r.expectServing(map[string]int{"v1": 4})
				if !scenario.ContainsAll(scenario.IDs(r.Serving("web")), before...) {
					t.Error("old tasks were replaced")
				}
			})
		})
	}
}
