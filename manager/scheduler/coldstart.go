package scheduler

import (
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

const (
	// bootWait is how long after the election a leader waits for the hosts that were shut down with the cluster.
	bootWait = 20 * time.Second
	// shutdownWindow is how long before the managers a host may have been shut down, and still be awaited.
	shutdownWindow = 2 * time.Minute
)

// coldStart delays placement after the cluster's hosts were shut down together. All tasks are pending then, and the
// first node to register would get them. The zero value delays nothing.
type coldStart struct {
	awaited []string // node IDs
	until   time.Time
}

// newColdStart evaluates the state at the start of a term. After an ordinary election, a quorum of managers is connected
// in that state.
func newColdStart(s *state.State, elected time.Time) coldStart {
	var stopped time.Time
	managers, away := 0, 0
	for n := range s.Nodes() {
		if n.GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER {
			continue
		}
		managers++
		if lifecycle.Connected(n) && !n.GetDescription().GetStopping() {
			continue
		}
		away++
		if since := n.GetStatus().GetSince().AsTime(); since.After(stopped) {
			stopped = since
		}
	}
	// A manager without tasks stops before its shutdown is recorded. Pending tasks then distinguish it from a restart of
	// its daemon.
	isShutdown := false
	for range s.UnassignedTasks() {
		isShutdown = true
		break
	}
	start := coldStart{until: elected.Add(bootWait)}
	for n := range s.Nodes() {
		if n.GetDescription().GetStopping() && stopped.Sub(n.GetStatus().GetSince().AsTime()) < shutdownWindow {
			start.awaited = append(start.awaited, n.GetId())
			isShutdown = isShutdown || n.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER
		}
	}
	if 2*away < managers || !isShutdown {
		return coldStart{}
	}
	return start
}

// remaining returns how much longer placement may have to wait, or 0. A node that has registered and then died is not
// awaited again.
func (c coldStart) remaining(s *state.State, now time.Time) time.Duration {
	isBooting := func(id string) bool {
		n, _ := s.Node(id)
		return lifecycle.Active(n) && (n.GetDescription().GetStopping() || lifecycle.Connected(n) && !lifecycle.Well(n))
	}
	if left := c.until.Sub(now); left > 0 && left <= bootWait && slices.ContainsFunc(c.awaited, isBooting) {
		return left
	}
	return 0
}
