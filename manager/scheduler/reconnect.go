package scheduler

import (
	"slices"
	"sync"
	"time"

	replacement "github.com/muster/muster/manager/internal/takeover"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// reconnectWait is how long the other down nodes have to follow the first node that returns.
const reconnectWait = 2 * spec.HeartbeatLease * spec.DefaultHeartbeatPeriod

// outage is the period in which a node is down.
type outage struct {
	since time.Time
	// waitEnd is zero until a node that went down at about the same time has returned.
	waitEnd time.Time
}

// outages holds the down nodes by ID. The scheduler keeps it between passes, because a node's status does not
// distinguish a return from a join or a daemon restart.
type outages map[string]outage

// withoutAwaited drops the pending replacements for stateless tasks on down nodes that may be about to return, and
// returns the time until the first of these waits ends, or 0. Nodes that were cut off together reconnect one after the
// other, and the first would otherwise get the replacements for all of them.
func (down outages) withoutAwaited(s *state.State, groups []*group, now time.Time) (rest []*group, again time.Duration) {
	refresh := sync.OnceFunc(func() { down.refresh(s) })
	isAwaited := func(t *clusterpb.Task) bool {
		old, _ := s.Task(t.GetPredecessor())
		n, _ := s.Node(old.GetNodeId())
		if !lifecycle.Down(n) || !slot.StandsBy(t, old) {
			return false
		}
		refresh()
		svc, _ := s.Service(t.GetServiceId())
		left := down[n.GetId()].waitEnd.Sub(now)
		if left <= 0 || left > reconnectWait || !replacement.IsStateless(svc, old) {
			return false
		}
		again = sooner(again, left)
		return true
	}
	for _, g := range groups {
		if g.tasks = slices.DeleteFunc(g.tasks, isAwaited); len(g.tasks) > 0 {
			rest = append(rest, g)
		}
	}
	return rest, again
}

// refresh records the outages that have begun or ended since the last call.
func (down outages) refresh(s *state.State) {
	for id, o := range down {
		n, _ := s.Node(id)
		since := n.GetStatus().GetSince().AsTime()
		if lifecycle.Connected(n) {
			down.startWaits(o.since, since)
		}
		if !lifecycle.Down(n) || !since.Equal(o.since) {
			delete(down, id)
		}
	}
	for n := range s.Nodes() {
		if _, isKnown := down[n.GetId()]; !isKnown && lifecycle.Down(n) {
			down[n.GetId()] = outage{since: n.GetStatus().GetSince().AsTime()}
		}
	}
}

// startWaits starts the wait for the nodes that went down together with a node that has returned. Each outage has
// only one wait.
func (down outages) startWaits(wentDown, returned time.Time) {
	for id, o := range down {
		if o.waitEnd.IsZero() && o.since.Sub(wentDown).Abs() <= reconnectWait {
			down[id] = outage{since: o.since, waitEnd: returned.Add(reconnectWait)}
		}
	}
}
