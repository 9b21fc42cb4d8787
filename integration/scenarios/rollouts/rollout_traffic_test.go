package rollouts

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

// routed gives the service a route.
func routed(s *clusterpb.ServiceSpec) {
	s.Routes = []*clusterpb.Route{{Host: "web.test", Port: 80, Tls: clusterpb.Route_TLS_OFF}}
}

// visit sends 20 requests a second from one client to the route's endpoints, through the nodes in turn. The tasks of v2
// respond with an error. The returned function ends the requests and returns the number of errors.
func (r *rollout) visit() (stop func() (errors int)) {
	return r.visitWith(func(int) bool { return true })
}

// visitWith is like visit, but v2 fails only the requests for whose number fails returns true.
func (r *rollout) visitWith(fails func(request int) bool) (stop func() (errors int)) {
	ctx, cancel := context.WithCancel(r.ctx)
	var visitor sync.WaitGroup
	entries, errors := slices.Collect(maps.Values(r.Nodes)), 0
	visitor.Go(func() {
		for i := 0; wait.Sleep(ctx, 50*time.Millisecond); i++ {
			st := r.State()
			host, _ := st.Host("web.test")
			endpoints := plan.RouteEndpoints(st, host.GetRoutes()[0])
			if len(endpoints) == 0 {
				continue
			}
			t, _ := st.Task(endpoints[i%len(endpoints)].GetTaskId())
			failed := pod.Main(t.GetSpec()).GetImage() == "v2" && fails(i)
			entries[i/len(endpoints)%len(entries)].Responses.Record(t, 1, failed)
			if failed {
				errors++
			}
		}
	})
	time.Sleep(5 * time.Second)
	return func() int {
		cancel()
		visitor.Wait()
		return errors
	}
}

func TestVersionThatReturnsErrorsIsStopped(t *testing.T) {
	const rollBack = clusterpb.UpdateConfig_FAILURE_ACTION_ROLLBACK
	for name, tt := range map[string]struct {
		replicas    uint32
		cfg         *clusterpb.UpdateConfig
		losesLeader bool
		want        clusterpb.UpdateStatus_State
	}{
		"pause":          {3, &clusterpb.UpdateConfig{}, false, scenario.Paused},
		"rollback":       {3, &clusterpb.UpdateConfig{FailureAction: rollBack}, false, scenario.RollbackCompleted},
		"one replica":    {1, &clusterpb.UpdateConfig{FailureAction: rollBack}, false, scenario.RollbackCompleted},
		"start-first":    {1, &clusterpb.UpdateConfig{Order: clusterpb.UpdateConfig_ORDER_START_FIRST}, false, scenario.Paused},
		"canary":         {3, &clusterpb.UpdateConfig{Canary: 1, Promote: clusterpb.UpdateConfig_PROMOTE_AUTO}, false, scenario.RollbackCompleted},
		"loss of leader": {3, &clusterpb.UpdateConfig{}, true, scenario.Paused},
	} {
		t.Run(name, func(t *testing.T) {
			onWorkers := func(s *clusterpb.ServiceSpec) {
				s.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.role==worker"}}
			}
			withRollout(t, tt.replicas, tt.cfg, func(r *rollout) {
				stop := r.visit()
				r.update()
				if tt.losesLeader {
					r.Eventually("the first new task", func() bool { return r.images()["v2"] > 0 })
					r.Crash(r.Leader())
				}
				r.awaitState(tt.want)
				time.Sleep(time.Minute) // a paused version must not keep failing requests
				limit := 30
				if tt.replicas == 1 && tt.cfg.GetOrder() != clusterpb.UpdateConfig_ORDER_START_FIRST {
					limit += 20 * int(guard.DefaultWarmUp.Seconds()) // no other task can take the requests during the warm-up
				}
				if errors := stop(); errors >= limit {
					t.Errorf("%d requests failed", errors)
				}
				if v := r.Service("web").GetUpdate().GetTraffic(); v.GetResult() != clusterpb.TrafficVerdict_RESULT_FAILED {
					t.Errorf("the verdict is %v", v)
				}
			}, routed, onWorkers)
		})
	}
}

func TestResumedUpdateIsJudgedAgain(t *testing.T) {
	for _, order := range []clusterpb.UpdateConfig_Order{clusterpb.UpdateConfig_ORDER_STOP_FIRST, clusterpb.UpdateConfig_ORDER_START_FIRST} {
		withRollout(t, 1, &clusterpb.UpdateConfig{Order: order}, func(r *rollout) {
			defer r.visit()()
			r.update()
			r.awaitState(scenario.Paused)
			time.Sleep(5 * time.Minute)
			if out := r.Leader().Muster(r.ctx, "service", "resume", "web"); r.state() != scenario.Paused {
				t.Errorf("with %s, the resumed update is %s: %v", order, r.state(), out)
			}
			if order == clusterpb.UpdateConfig_ORDER_START_FIRST && r.images()["v1"] != 1 {
				t.Error("the old task was stopped")
			}
		}, routed)
	}
}

func TestErrorsAfterAnUpdateAreAFinding(t *testing.T) {
	withRollout(t, 3, &clusterpb.UpdateConfig{}, func(r *rollout) {
		var failing atomic.Bool
		defer r.visitWith(func(i int) bool { return failing.Load() && i%5 == 0 })()
		r.update()
		r.awaitState(scenario.Completed)
		isListed := func() bool {
			time.Sleep(time.Second)
			found := r.Leader().Muster(r.ctx, "findings", "--format", "json").Out
			return strings.Contains(found, "more errors since its update") && strings.Contains(found, "muster service rollback web")
		}
		failing.Store(true)
		r.Within(time.Minute, "a finding", isListed)
		failing.Store(false)
		r.Within(time.Minute, "the finding to end", func() bool { return !isListed() })
	}, routed)
}

func TestTrafficCheckCanBeTurnedOff(t *testing.T) {
	withRollout(t, 3, &clusterpb.UpdateConfig{IgnoreTraffic: true}, func(r *rollout) {
		defer r.visit()()
		r.update()
		r.awaitState(scenario.Completed)
		if v := r.Service("web").GetUpdate().GetTraffic(); v != nil {
			t.Errorf("the verdict is %v", v)
		}
	}, routed)
}

func TestIdleServiceIsNotJudgedAndNotDelayed(t *testing.T) {
	took := make(map[bool]time.Duration)
	for _, off := range []bool{false, true} {
		withRollout(t, 3, &clusterpb.UpdateConfig{IgnoreTraffic: off}, func(r *rollout) {
			r.update()
			r.awaitState(scenario.Completed)
			u := r.Service("web").GetUpdate()
			took[off] = u.GetCompletedAt().AsTime().Sub(u.GetStartedAt().AsTime())
			if !off && u.GetTraffic().GetResult() != clusterpb.TrafficVerdict_RESULT_NOT_JUDGED {
				t.Errorf("the verdict is %v", u.GetTraffic())
			}
		}, routed)
	}
	if took[false] > took[true]+250*time.Millisecond { // the fake clock also advances with jittered delays
		t.Errorf("the update took %s with the check, and %s without it", took[false], took[true])
	}
}
