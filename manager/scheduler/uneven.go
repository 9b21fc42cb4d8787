package scheduler

import (
	"time"

	"github.com/muster/muster/internal/task/spreading"
	"github.com/muster/muster/manager/internal/volume/split"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

const (
	// crowdingDelay is how long replicas must have shared a node while another node was ready.
	crowdingDelay = 2 * time.Minute
	// maxCrowded limits the services for which Crowded plans a move, because each plan visits every node.
	maxCrowded = 64
)

// SpreadingMoves returns the destinations of the first moves of a rebalance, as far as they spread the service's own
// replicas. It returns none unless all replicas serve and have no local data.
func SpreadingMoves(s *state.State, svc *clusterpb.Service, limit int, now time.Time) (destinations []*clusterpb.Node) {
	if len(steadyReplicas(s, svc)) == 0 {
		return nil
	}
	for b := newBalance(s, svc, now); len(destinations) < limit; {
		from, to := b.next()
		if from == nil || from.compareCopies(to, 1) <= 0 {
			break
		}
		b.move(from, to)
		destinations = append(destinations, to.host.node)
	}
	return destinations
}

// steadyReplicas returns the tasks of a service with several replicas. It returns nil during a rollout, if a replica
// does not serve, or if a move would separate a replica from its data.
func steadyReplicas(s *state.State, svc *clusterpb.Service) (serving []*clusterpb.Task) {
	replicas := int(svc.GetSpec().GetReplicated().GetReplicas())
	if replicas < 2 || !rollout.IsOver(svc.GetUpdate().GetState()) {
		return nil
	}
	for t := range s.TasksOf(svc.GetId()) {
		if n, _ := s.Node(t.GetNodeId()); lifecycle.CountsAsRunning(t, n) {
			serving = append(serving, t)
		}
	}
	if len(serving) != replicas || len(split.For(s, svc).Of(serving[0])) > 0 {
		return nil
	}
	return serving
}

// Crowded returns the services whose replicas have all run on one node for a while, although a rebalance would move
// some. It maps each to that node, and omits those whose label accepts the risk.
func Crowded(s *state.State, now time.Time) map[*clusterpb.Service]*clusterpb.Node {
	crowded := make(map[*clusterpb.Service]*clusterpb.Node)
	planned := 0
	since := now.Add(-crowdingDelay)
	for svc := range s.Services() {
		n := onlyNode(s, svc, since)
		if n == nil || planned == maxCrowded || spreading.Of(svc.GetSpec()) == spreading.Off || !hasAlternative(s, svc, n, since) {
			continue
		}
		planned++
		if len(SpreadingMoves(s, svc, 1, now)) > 0 {
			crowded[svc] = n
		}
	}
	return crowded
}

// onlyNode returns the node that has run all replicas since the given time, or nil.
func onlyNode(s *state.State, svc *clusterpb.Service, since time.Time) (n *clusterpb.Node) {
	for _, t := range steadyReplicas(s, svc) {
		if n != nil && n.GetId() != t.GetNodeId() || t.GetCreatedAt().AsTime().After(since) {
			return nil
		}
		n, _ = s.Node(t.GetNodeId())
	}
	return n
}

// hasAlternative reports whether another node suits the service, and has been ready since the given time.
func hasAlternative(s *state.State, svc *clusterpb.Service, used *clusterpb.Node, since time.Time) bool {
	g := newGroup(slot.Current(svc).Task("", slot.Slot{}, since))
	for n := range s.Nodes() {
		if n.GetId() != used.GetId() && !n.GetStatus().GetSince().AsTime().After(since) && g.staticMismatch(new(emptyHost(n))) == "" {
			return true
		}
	}
	return false
}
