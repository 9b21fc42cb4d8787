package rollouts

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// kills is the number of leader crashes during a rollout.
const kills = 10

// killLeaders kills the leader at ten random points before the rollout reaches the given final state. Half of
// the kills come right after a log entry is written, before the followers have received it.
func (r *rollout) killLeaders(random *rand.Rand, end clusterpb.UpdateStatus_State) {
	r.t.Helper()
	for i := range kills {
		leader := r.Leader()
		pause := time.Duration(random.Int64N(int64(1500 * time.Millisecond)))
		if i%2 == 0 {
			r.CrashAtEntry(leader, random.Uint64N(20)+1, pause+time.Second)
		} else {
			time.Sleep(pause)
			r.Crash(leader)
		}
		if r.state() == end && i < kills/2 {
			r.t.Errorf("the rollout finished after only %d leader kills, too few to test failover", i)
		}
		time.Sleep(time.Duration(random.Int64N(int64(2 * time.Second))))
		r.Restart(leader)
	}
}

// TestSeededUpdateSurvivesKillingTheLeader kills the leader at ten points per subtest. The seed in the
// subtest's name determines the points.
func TestSeededUpdateSurvivesKillingTheLeader(t *testing.T) {
	tests := map[string]struct {
		cfg *clusterpb.UpdateConfig
		// least is the minimum number of the twelve slots that serve at all times.
		least int
	}{
		"stop-first": {&clusterpb.UpdateConfig{
			Order: clusterpb.UpdateConfig_ORDER_STOP_FIRST, Parallelism: proto.Uint32(2), Monitor: scenario.Seconds(1),
		}, 10},
		"start-first": {&clusterpb.UpdateConfig{
			Order: clusterpb.UpdateConfig_ORDER_START_FIRST, Parallelism: proto.Uint32(2), Monitor: scenario.Seconds(1),
		}, 12},
	}
	for name, tt := range tests {
		for _, seed := range scenario.Seeds(t, 3) {
			t.Run(fmt.Sprintf("%s, seed %d", name, seed), func(t *testing.T) {
				withRollout(t, 12, tt.cfg, func(r *rollout) {
					r.update()
					r.killLeaders(scenario.Random(seed, 1), scenario.Completed)
					r.awaitState(scenario.Completed)
					r.expectServing(map[string]int{"v2": 12})
					if diff := cmp.Diff(oncePerSlot(12), r.v2TasksPerSlot()); diff != "" {
						t.Errorf("new tasks by slot, want one each as without leader kills (-want +got):\n%s", diff)
					}
					if got := r.minServing(); got < tt.least {
						t.Errorf("only %d slots served at a time, want %d", got, tt.least)
					}
				})
			})
		}
	}
}

// TestSeededRollbackSurvivesKillingTheLeader: the update fails in its sixth slot.
func TestSeededRollbackSurvivesKillingTheLeader(t *testing.T) {
	for _, seed := range scenario.Seeds(t, 3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			cfg := &clusterpb.UpdateConfig{
				FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK,
				Order:         clusterpb.UpdateConfig_ORDER_STOP_FIRST, Monitor: scenario.Seconds(2),
			}
			withRollout(t, 8, cfg, func(r *rollout) {
				r.update()
				r.Eventually("five slots", func() bool { return r.images()["v2"] == 5 })
				bad := scenario.SlowImage()
				bad.ExitAfter, bad.Exit = time.Second, scenario.Exit(1)
				r.Script("v2", bad)
				r.killLeaders(scenario.Random(seed, 1), scenario.RollbackCompleted)
				r.awaitState(scenario.RollbackCompleted)
				r.expectServing(map[string]int{"v1": 8})
				if got := r.minServing(); got < 6 { // the update and the rollback may each take one slot down
					t.Errorf("only %d slots served at a time, want 6", got)
				}
				if v2 := r.v2TasksPerSlot(); len(v2) > 7 {
					t.Errorf("%d slots got a new task although the sixth failed: %v", len(v2), v2)
				}
			})
		})
	}
}

// TestSeededCanarySurvivesKillingTheLeader kills leaders from the canary phase through to completion.
func TestSeededCanarySurvivesKillingTheLeader(t *testing.T) {
	for _, seed := range scenario.Seeds(t, 3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			cfg := &clusterpb.UpdateConfig{Canary: 3, Promote: clusterpb.UpdateConfig_PROMOTE_AUTO, Monitor: scenario.Seconds(2)}
			withRollout(t, 8, cfg, func(r *rollout) {
				r.update()
				r.killLeaders(scenario.Random(seed, 1), scenario.Completed)
				r.awaitState(scenario.Completed)
				r.expectServing(map[string]int{"v2": 8})
				if diff := cmp.Diff(oncePerSlot(8), r.v2TasksPerSlot()); diff != "" {
					t.Errorf("new tasks by slot (-want +got):\n%s", diff)
				}
				if got := r.minServing(); got < 7 {
					t.Errorf("only %d slots served at a time, want 7", got)
				}
			})
		})
	}
}

// TestReleasedSlotFailsWithoutALeader crashes the leader while slots are monitored in the background. Their tasks then
// exit within their monitor period.
func TestReleasedSlotFailsWithoutALeader(t *testing.T) {
	cfg := &clusterpb.UpdateConfig{FailureAction: clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK}
	withRollout(t, 10, cfg, func(r *rollout) {
		r.update()
		r.Eventually("the first slot", func() bool { return r.images()["v2"] == 1 })
		bad := scenario.SlowImage()
		bad.ExitAfter, bad.Exit = 2*time.Second, scenario.Exit(1)
		r.Script("v2", bad)
		r.Eventually("two released slots", func() bool { return r.images()["v2"] == 3 })
		r.Crash(r.Leader())
		r.awaitState(scenario.RollbackCompleted)
		r.expectServing(map[string]int{"v1": 10})
		if v2 := r.v2TasksPerSlot(); len(v2) > 4 {
			t.Errorf("the new leader started further slots: %v", v2)
		}
	}, func(s *clusterpb.ServiceSpec) {
		s.Ports = []*clusterpb.Port{{Protocol: clusterpb.Port_PROTOCOL_TCP, Mode: clusterpb.Port_MODE_INGRESS, Published: 8111, Target: 80}}
	})
}
