package scheduler

import (
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// reconnectWait is how long the other down nodes have to follow the first node that returns.
const reconnectWait = 2 * spec.HeartbeatLease * spec.DefaultHeartbeatPeriod

// withoutAwaited drops the pending replacements for tasks on down nodes that may be about to return, and returns the
// time until the first of these waits ends, or 0. Nodes that were cut off together reconnect one after the other, and the
// first would otherwise get the replacements for all of them.
func withoutAwaited(s *state.State, groups []*group, now time.Time) (rest []*group, again time.Duration) {
	arrivals := sync.OnceValue(func() []time.Time { return connectionTimes(s) })
	isAwaited := func(t *clusterpb.Task) bool {
		old, _ := s.Task(t.GetPredecessor())
		n, _ := s.Node(old.GetNodeId())
		if !lifecycle.Down(n) || !slot.StandsBy(t, old) {
			return false
		}
		first, _ := slices.BinarySearchFunc(arrivals(), n.GetStatus().GetSince().AsTime().Add(time.Nanosecond), time.Time.Compare)
		if first == len(arrivals()) {
			return false
		}
		left := arrivals()[first].Add(reconnectWait).Sub(now)
		if left <= 0 || left > reconnectWait {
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

// connectionTimes returns when the connected nodes connected, in ascending order.
func connectionTimes(s *state.State) (times []time.Time) {
	for n := range s.Nodes() {
		if lifecycle.Connected(n) {
			times = append(times, n.GetStatus().GetSince().AsTime())
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}
