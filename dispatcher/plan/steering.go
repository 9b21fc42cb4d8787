package plan

import (
	"slices"
	"sync"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
)

// rank orders the tasks that could receive a connection. Only those with the best rank do. A guard can therefore steer
// connections to other replicas, but never leaves a port without an endpoint, or with only silent ones while one listens.
type rank int

const (
	preferred rank = iota
	// withdrawn tasks have failed the traffic check, or are warming up.
	withdrawn
	// suspected tasks were serving when their node was marked down. Each node decides whether they still respond.
	suspected
	// silent tasks do not listen. If all tasks are, the first to listen must not have to wait for its node's report.
	silent
)

// steering ranks the tasks of one service.
type steering struct {
	view  View
	stale staleRule
	// svc is nil if the service was removed and its tasks are stopping.
	svc         *clusterpb.Service
	isWithdrawn func(*clusterpb.Task) bool
	// best is the best result of overall among the eligible tasks.
	best func() rank
}

func newSteering(v View, svc *clusterpb.Service) *steering {
	s := &steering{view: v, stale: newStaleRule(v), svc: svc, isWithdrawn: suspects(svc)}
	if s.isWithdrawn == nil || !canSpare(v, svc, s.isWithdrawn) {
		s.isWithdrawn = func(*clusterpb.Task) bool { return false }
	}
	s.best = sync.OnceValue(func() rank {
		best := silent
		for t := range v.TasksOf(svc.GetId()) {
			if n, _ := v.Node(t.GetNodeId()); s.isEligible(t, n) {
				best = min(best, s.overall(t))
			}
		}
		return best
	})
	return s
}

// isEligible reports whether a task on node n is ready for new connections, whatever its rank.
func (s *steering) isEligible(t *clusterpb.Task, n *clusterpb.Node) bool {
	return (lifecycle.TakesConnections(t, n) || s.mayStillServe(t, n)) && !rollout.IsOnTrial(s.svc, t)
}

// mayStillServe reports whether a task took connections until its node n was marked down, and should go on doing so.
func (s *steering) mayStillServe(t *clusterpb.Task, n *clusterpb.Node) bool {
	isHealthy := t.GetStatus().GetHealth().GetState() != clusterpb.HealthStatus_STATE_UNHEALTHY
	return lifecycle.Down(n) && lifecycle.Serving(t) && isHealthy && s.stale.keeps(n)
}

// servesName reports whether a task on node n gets the connections to a VIP or a DNS name, which lead to all its ports.
func (s *steering) servesName(t *clusterpb.Task, n *clusterpb.Node) bool {
	own := s.overall(t)
	return s.isEligible(t, n) && (own == preferred || own == s.best())
}

// overall ranks a task for connections to an unknown port.
func (s *steering) overall(t *clusterpb.Task) rank {
	return s.rankOf(t, len(listening.Silent(t)) > 0 && len(listening.Open(t)) == 0)
}

// onPort ranks a task for connections to one of its ports. Nodes report only TCP listeners.
func (s *steering) onPort(t *clusterpb.Task, target uint32, isTCP bool) rank {
	if !isTCP {
		return s.overall(t)
	}
	return s.rankOf(t, slices.Contains(pod.MainStatus(t.GetStatus()).GetSilentPorts(), target))
}

func (s *steering) rankOf(t *clusterpb.Task, isSilent bool) rank {
	switch n, _ := s.view.Node(t.GetNodeId()); {
	case isSilent && (listening.IsChecked(s.svc.GetSpec()) || listening.Stopped(t)):
		return silent
	case lifecycle.Down(n):
		return suspected
	case s.isWithdrawn(t):
		return withdrawn
	}
	return preferred
}

// bestEndpoints collects the endpoints of one port, and keeps those with the best rank.
type bestEndpoints struct {
	list []*dispatchpb.MeshEndpoint
	rank rank
}

func (b *bestEndpoints) add(e *dispatchpb.MeshEndpoint, r rank) {
	if len(b.list) == 0 || r < b.rank {
		b.list, b.rank = nil, r
	}
	if r == b.rank {
		b.list = append(b.list, e)
	}
}

// suspects returns a predicate for the tasks that the traffic check objects to, or nil if there are none.
func suspects(svc *clusterpb.Service) func(*clusterpb.Task) bool {
	u := svc.GetUpdate()
	verdict, version := u.GetTraffic(), svc.GetSpecVersion()
	failed := verdict.GetResult() == clusterpb.TrafficVerdict_RESULT_FAILED
	warmsUp := verdict.GetResult() == clusterpb.TrafficVerdict_RESULT_WARMING_UP && guard.StopsForTraffic(svc)
	switch {
	case warmsUp && !rollout.IsOver(u.GetState()):
		return func(t *clusterpb.Task) bool {
			return t.GetSpecVersion() == version && !guard.ServingSince(t).Before(verdict.GetWarmingSince().AsTime())
		}
	case failed && u.GetAutomaticRollback():
		version = rolledBackVersion(svc)
	case !failed || u.GetState() != clusterpb.UpdateStatus_STATE_PAUSED:
		return nil
	}
	return func(t *clusterpb.Task) bool { return t.GetSpecVersion() == version }
}

// rolledBackVersion returns the spec version that the service was last rolled back from, or 0.
func rolledBackVersion(svc *clusterpb.Service) uint64 {
	for _, r := range slices.Backward(svc.GetHistory()) {
		if r.GetOutcome() == clusterpb.SpecRecord_OUTCOME_ROLLED_BACK {
			return r.GetSpecVersion()
		}
	}
	return 0
}

// canSpare reports whether at least as many other tasks serve as suspects. Fewer tasks might not carry the load.
func canSpare(v View, svc *clusterpb.Service, isSuspect func(*clusterpb.Task) bool) bool {
	spare := 0
	for t := range v.TasksOf(svc.GetId()) {
		switch n, _ := v.Node(t.GetNodeId()); {
		case !lifecycle.TakesConnections(t, n) || len(listening.Silent(t)) > 0:
		case isSuspect(t):
			spare--
		default:
			spare++
		}
	}
	return spare >= 0
}
