package rebalance

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/task/spreading"
	"github.com/muster/muster/internal/volume/rehearsal"
	"github.com/muster/muster/manager/control"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

const (
	// recheck is the interval for checking for free capacity while a node has too many tasks.
	recheck = 10 * time.Second
	// backoff is the delay before an automatic rebalance after a failed one.
	backoff = 5 * time.Minute
	// stableAfter is how long a node must have been ready before tasks move to it automatically. It is also the polling
	// interval, because a change of a node does not trigger the services that have no task there.
	stableAfter = time.Minute
	// maxAutomaticMoves limits the planning time.
	maxAutomaticMoves = 1000
)

// Controller returns the rebalancer. Its keys are services; id generates task IDs.
func Controller(id func() string) *control.Controller {
	return &control.Controller{
		Name:   "rebalance",
		Keys:   control.ServiceKeys,
		KeysOf: control.ServicesOf,
		Plan: func(s *state.State, key string, now time.Time) ([]*raftpb.Change, time.Duration) {
			svc, _ := s.Service(key)
			if !rollout.IsRebalancing(svc) {
				if changes, again := rebalanceIfOverLimit(s, svc, now); len(changes) > 0 || again > 0 {
					return changes, again
				}
				return rebalanceIfUneven(s, svc, now)
			}
			p := planner{state: s, svc: svc, status: proto.CloneOf(svc.GetRebalance()), id: id, now: now}
			if t, ok := s.Task(p.status.GetTaskId()); ok {
				return p.watch(t)
			}
			return p.next(), 0
		},
	}
}

// rebalanceIfOverLimit starts a rebalance of one task if a node exceeds the service's maximum and
// another node has capacity.
func rebalanceIfOverLimit(s *state.State, svc *clusterpb.Service, now time.Time) ([]*raftpb.Change, time.Duration) {
	limit := svc.GetSpec().GetTask().GetPlacement().GetMaxPerNode()
	if limit == 0 || rollout.CheckRebalance(svc) != nil {
		return nil, 0
	}
	serving, most := make(map[string]uint32), uint32(0)
	for t := range s.TasksOf(svc.GetId()) {
		if n, _ := s.Node(t.GetNodeId()); lifecycle.Serving(t) && !rehearsal.StandsIn(n) {
			serving[t.GetNodeId()]++
			most = max(most, serving[t.GetNodeId()])
		}
	}
	if most <= limit {
		return nil, 0
	}
	last := svc.GetRebalance()
	if wait := last.GetEndedAt().AsTime().Add(backoff).Sub(now); last.GetErr() != "" && wait > 0 {
		return nil, wait
	}
	if moves := scheduler.Moves(s, svc, 1, now); len(moves) == 0 || serving[moves[0].GetFromNodeId()] <= limit {
		return nil, recheck
	}
	return []*raftpb.Change{state.SetRebalanceStatus(svc, &clusterpb.RebalanceStatus{Planned: 1})}, 0
}

// rebalanceIfUneven starts a rebalance of a service that has requested it with a label, once a node has returned.
func rebalanceIfUneven(s *state.State, svc *clusterpb.Service, now time.Time) ([]*raftpb.Change, time.Duration) {
	if spreading.Of(svc.GetSpec()) != spreading.Auto {
		return nil, 0
	}
	last := svc.GetRebalance()
	if last.GetRestart() != "" || last.GetErr() == reasonServiceUpdated {
		last = nil // a user has caused it, or has interrupted it
	}
	ended := last.GetEndedAt().AsTime()
	// A node that returned during a rebalance may need more moves than were planned.
	continues := last.GetErr() == "" && last.GetMoved() > 0 && now.Sub(ended) < recheck
	if wait := ended.Add(backoff).Sub(now); wait > 0 && !continues {
		return nil, wait
	}
	destinations := scheduler.SpreadingMoves(s, svc, maxAutomaticMoves, now)
	var wait time.Duration
	stableAt := func(n *clusterpb.Node) time.Time { return n.GetStatus().GetSince().AsTime().Add(stableAfter) }
	for _, n := range destinations {
		wait = max(wait, stableAt(n).Sub(now))
	}
	// Each return or update of a node allows one attempt. Otherwise tasks that fail there would move forever.
	hasReturned := func(n *clusterpb.Node) bool {
		return continues || stableAt(n).After(ended) || n.GetVersion() > last.GetVersion()
	}
	switch {
	case !slices.ContainsFunc(destinations, hasReturned):
		return nil, stableAfter
	case wait > 0:
		return nil, wait
	}
	return []*raftpb.Change{state.SetRebalanceStatus(svc, &clusterpb.RebalanceStatus{Planned: uint32(len(destinations))})}, 0
}
