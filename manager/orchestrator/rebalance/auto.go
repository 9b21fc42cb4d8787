package rebalance

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/task/spreading"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// stableAfter is how long a node must have been ready before tasks move to it automatically. It is also the polling
	// interval, because a change of a node does not trigger the services that have no task there.
	stableAfter = time.Minute
	// maxAutomaticMoves limits the planning time.
	maxAutomaticMoves = 1000
)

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
	destinations, wait := scheduler.SpreadingMoves(s, svc, maxAutomaticMoves, now), time.Duration(0)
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
