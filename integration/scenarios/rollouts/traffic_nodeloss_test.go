package rollouts

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/worker/executor/executortest"
)

// splitStack is the layered stack with one service on the node w1, and the others on m1.
type splitStack struct {
	visitedStack
	// file returns the stack's file with those placements.
	file func(layers) string
	// stopVisitor ends the requests.
	stopVisitor func()
}

// withLayerOnWorker deploys a service on w1, and calls f while a visitor sends ten requests a second.
func withLayerOnWorker(t *testing.T, service string, f func(s splitStack)) {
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
		stop := s.visit(100 * time.Millisecond)
		defer stop()
		f(splitStack{s, file, stop})
	})
}

// startDeploy starts a deploy, and returns after the given time.
func (s splitStack) startDeploy(l layers, wait time.Duration) {
	s.T().Helper()
	s.run(0, s.file(l), "stack deploy --detach -c - shop")
	time.Sleep(wait)
}

// isolateWorker cuts w1 off for some time, which must fail requests.
func (s splitStack) isolateWorker(length time.Duration) {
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
func (s splitStack) expectNoFailedVerdict() {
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
				withLayerOnWorker(t, tt.lost, func(s splitStack) {
					s.deploy(0, s.file(tt.release))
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
	for name, fault := range map[string]func(s splitStack){
		"a partition": func(s splitStack) { s.isolateWorker(45 * time.Second) },
		"a reboot and a slow start": func(s splitStack) {
			s.Script("db:1", executortest.Behaviour{StartDelay: 90 * time.Second})
			s.PowerOff(s.Nodes["w1"])
			time.Sleep(20 * time.Second)
			s.Restart(s.Nodes["w1"])
		},
		"a reboot within the lease": func(s splitStack) {
			s.Script("db:1", executortest.Behaviour{StartDelay: 90 * time.Second})
			s.PowerOff(s.Nodes["w1"])
			s.Restart(s.Nodes["w1"])
		},
		"a graceful reboot": func(s splitStack) {
			if err := s.Nodes["w1"].ShutDown(time.Minute); err != nil {
				s.T().Error(err)
			}
			s.Restart(s.Nodes["w1"])
		},
		"the visitors leave": func(s splitStack) {
			s.Isolate(s.Nodes["w1"])
			time.Sleep(30 * time.Second)
			s.expectText(s.Service("shop_front").GetUpdate().GetBlocked(), "the lost node of shop_db", "--ignore-guards")
			s.stopVisitor()
			s.Heal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLayerOnWorker(t, "db", func(s splitStack) {
				s.Script("db:1", executortest.Behaviour{StopDelay: 9 * time.Second})
				s.run(0, "", "service restart shop_db")
				time.Sleep(time.Minute) // the baseline has no errors
				s.startDeploy(layers{front: part{image: "front:2", monitor: 3 * time.Minute}}, time.Minute)
				fault(s)
				time.Sleep(4 * time.Minute)
				s.expectNoFailedVerdict()
				s.expectState("shop_front", scenario.Completed)
			})
		})
	}
}

func TestBadVersionFailsDespiteALostNode(t *testing.T) {
	for name, tt := range map[string]struct {
		lost  string
		fault func(s splitStack)
	}{
		"the database's node returns": {"db", func(s splitStack) {
			s.isolateWorker(20 * time.Second)
			time.Sleep(time.Minute)
		}},
		"the database's node flaps": {"db", func(s splitStack) {
			for range 4 {
				s.isolateWorker(2 * time.Second)
				time.Sleep(15 * time.Second)
			}
		}},
		"a worker's node stays down": {"worker", func(s splitStack) {
			s.Isolate(s.Nodes["w1"])
			time.Sleep(time.Minute)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withLayerOnWorker(t, tt.lost, func(s splitStack) {
				s.startDeploy(layers{front: part{image: "front:2", env: serverError}}, 15*time.Second)
				tt.fault(s)
				s.expectState("shop_front", scenario.RollbackCompleted)
				if v := s.Service("shop_front").GetUpdate().GetTraffic(); v.GetResult() != clusterpb.TrafficVerdict_RESULT_FAILED {
					s.T().Errorf("the verdict is %v", v)
				}
				s.Heal()
			})
		})
	}
}

// The proxy of a busy route has no response that is older than the last heartbeat.
func TestErrorsOfABusyServiceAreAFinding(t *testing.T) {
	withLayerOnWorker(t, "db", func(s splitStack) {
		s.stopVisitor()
		s.deploy(0, s.file(layers{front: part{image: "front:2", env: serverError}}))
		defer s.visit(100 * time.Microsecond)()
		s.expectText(s.run(0, "", "findings --format json"), "shop_front has more errors since its update")
	})
}
