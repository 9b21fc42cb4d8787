package rollouts

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// withLayerOnWorker deploys the layers with one service on the node w1, and the others on m1. It calls f while a visitor
// sends requests. file returns the stack's file with those placements.
func withLayerOnWorker(t *testing.T, service string, f func(s visitedStack, file func(layers) string)) {
	t.Helper()
	file := func(l layers) string {
		for name, p := range map[string]*part{"front": &l.front, "api": &l.api, "db": &l.db, "worker": &l.worker} {
			p.node = "m1"
			if name == service {
				p.node = "w1"
			}
		}
		return l.file()
	}
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		s := visitedStack{c, ctx, new(atomic.Int64)}
		s.deploy(0, file(layers{}))
		defer s.visit(100 * time.Millisecond)()
		f(s, file)
	})
}

// isolateWorker cuts w1 off for some time, which must fail requests.
func (s visitedStack) isolateWorker(length time.Duration) {
	s.T().Helper()
	before := s.failed.Load()
	s.Isolate(s.Nodes["w1"])
	time.Sleep(length)
	s.Heal()
	if s.failed.Load() < before+10 {
		s.T().Fatal("the loss of the node fails too few requests")
	}
}

// expectNoFailedVerdict checks that the traffic check has never failed a service.
func (s visitedStack) expectNoFailedVerdict() {
	s.T().Helper()
	for st := range s.History() {
		for svc := range st.Services() {
			if v := svc.GetUpdate().GetTraffic(); v.GetResult() == clusterpb.TrafficVerdict_RESULT_FAILED {
				s.T().Fatalf("the traffic check has failed %s: %v", svc.GetSpec().GetName(), v)
			}
		}
	}
}

func TestLostNodeFailsNoHealthyVersion(t *testing.T) {
	for name, tt := range map[string]struct {
		release layers
		// lost is the service whose node is cut off.
		lost string
	}{
		"the routed service":       {layers{front: part{image: "front:2"}}, "front"},
		"a service behind a proxy": {layers{api: part{image: "api:2"}}, "api"},
		"its proxy":                {layers{api: part{image: "api:2"}}, "front"},
		"its database":             {layers{api: part{image: "api:2"}}, "db"},
	} {
		for _, length := range []time.Duration{2500 * time.Millisecond, 8 * time.Second, time.Minute} {
			t.Run(name+" for "+length.String()+" after the rollout", func(t *testing.T) {
				withLayerOnWorker(t, tt.lost, func(s visitedStack, file func(layers) string) {
					s.deploy(0, file(tt.release))
					time.Sleep(2500 * time.Millisecond) // the check's next round precedes the detection of the loss
					s.isolateWorker(length)
					time.Sleep(time.Minute)
					s.expectNoFailedVerdict()
				})
			})
		}
	}
}

func TestLostNodeRollsNoHealthyVersionBack(t *testing.T) {
	for _, lost := range []string{"front", "db"} {
		t.Run(lost, func(t *testing.T) {
			withLayerOnWorker(t, lost, func(s visitedStack, file func(layers) string) {
				release := layers{front: part{image: "front:2", monitor: 3 * time.Minute}}
				s.run(0, file(release), "stack deploy --detach -c - shop")
				time.Sleep(time.Minute)
				s.isolateWorker(45 * time.Second)
				time.Sleep(5 * time.Minute)
				s.expectNoFailedVerdict()
				s.expectState("shop_front", scenario.Completed)
			})
		})
	}
}

func TestBadVersionFailsAfterALostNodeReturns(t *testing.T) {
	withLayerOnWorker(t, "db", func(s visitedStack, file func(layers) string) {
		s.run(0, file(layers{api: badAPI}), "stack deploy --detach -c - shop")
		time.Sleep(15 * time.Second)
		s.isolateWorker(20 * time.Second)
		time.Sleep(time.Minute)
		s.expectState("shop_api", scenario.RollbackCompleted)
		s.expectImages("shop_api", "api:1", "api:1")
	})
}

func TestLostNodeOfAWorkerExcusesNoErrors(t *testing.T) {
	withLayerOnWorker(t, "worker", func(s visitedStack, file func(layers) string) {
		s.run(0, file(layers{api: badAPI}), "stack deploy --detach -c - shop")
		time.Sleep(15 * time.Second)
		s.Isolate(s.Nodes["w1"])
		time.Sleep(time.Minute)
		s.expectState("shop_api", scenario.RollbackCompleted)
		if message := s.Service("shop_api").GetUpdate().GetMessage(); !strings.Contains(message, "requests") {
			s.T().Errorf("the rollback has another cause: %s", message)
		}
		s.Heal()
	})
}
