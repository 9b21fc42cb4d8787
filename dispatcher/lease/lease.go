package lease

import (
	"iter"
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
)

const (
	// GoodbyeGrace is how long a node that announced a restart of its daemon
	// keeps its tasks.
	GoodbyeGrace = 30 * time.Second
	// termLeases is how many lease durations a new leader waits for nodes that have not connected yet. The nodes
	// need the extra time to detect that the old leader is gone.
	termLeases = 2
	// suspectedLease is the time that remains on a node's lease once the node's stream has broken and gossip also
	// suspects the node.
	suspectedLease = time.Second
)

// lease records how long a node may stay silent.
type lease struct {
	until time.Time
	// heard is the time of the node's last message, or a later time before which the leader could not receive one.
	heard time.Time
	// received is the time of the node's last message in this term, or zero. resumed is that of the last message that
	// ended a silence.
	received, resumed time.Time
	// left is when the node disconnected gracefully, or zero.
	left time.Time
	// excused is the end time of an outage during which the node could not have announced a stop. It is
	// zero if there was no outage, or if the node has since been seen running.
	excused time.Time
	// reprieve is the time until which the node's silence is attributed to the leader's link, or zero.
	reprieve time.Time
	// announced is set if the node itself reported its stop, so that left is not presumed.
	announced bool
	// connected is set while the node has a session.
	connected bool
	// awaited is set until the node connects for the first time in this term, or is suspected.
	awaited bool
	// acked is the highest index that the node's kernel is known to have applied.
	acked uint64
}

// Table holds one lease for each node that is not down.
type Table struct {
	period time.Duration
	nodes  map[string]*lease
	leader leader
}

// New returns the leases that a new leader grants to nodes. period is the heartbeat period.
func New(nodes iter.Seq[*clusterpb.Node], period time.Duration, now time.Time) *Table {
	l := &Table{period: period, nodes: make(map[string]*lease)}
	grace := now.Add(termLeases * l.Silence())
	for n := range nodes {
		switch s := n.GetStatus().GetState(); {
		case lifecycle.Connected(n) || s == clusterpb.NodeStatus_STATE_UNKNOWN:
			l.nodes[n.GetId()] = &lease{until: grace, heard: now, awaited: true}
		case s == clusterpb.NodeStatus_STATE_DISCONNECTED:
			// The previous leader's clock may have been ahead, so clamp the time to now.
			away := max(0, now.Sub(n.GetStatus().GetSince().AsTime()))
			left := now.Add(-away)
			l.nodes[n.GetId()] = &lease{until: later(left.Add(GoodbyeGrace), grace), heard: now, left: left, announced: n.GetStatus().GetAnnounced()}
		default: // already down, or never connected: the node has no lease
		}
	}
	return l
}

// Period is how often nodes should send a heartbeat now.
func (l *Table) Period() time.Duration { return l.period }

// SetPeriod changes the heartbeat period. Running leases keep their expiry time.
func (l *Table) SetPeriod(period time.Duration) { l.period = period }

// Silence returns how long a node may be silent before it is considered lost.
func (l *Table) Silence() time.Duration { return spec.HeartbeatLease * l.period }

// Connect starts or renews the lease of a node that opened a session. It reports whether the node
// is back from an announced stop.
func (l *Table) Connect(id string, now time.Time) (back bool) {
	if l.nodes[id] == nil {
		l.nodes[id] = &lease{}
	}
	n := l.nodes[id]
	if n.awaited {
		n.awaited, l.leader.lastArrival = false, now
	}
	if n.announced { // the node was reachable while its daemon restarted
		n.received = now
	}
	back = !n.left.IsZero()
	n.connected, n.announced, n.left, n.excused = true, false, time.Time{}, time.Time{}
	l.Heard(id, now)
	return back
}

// Heard renews the lease of a connected node.
func (l *Table) Heard(id string, now time.Time) {
	n := l.nodes[id]
	if n == nil || !n.connected {
		return
	}
	if now.Sub(n.received) > l.overdue() {
		n.resumed = now
	}
	n.received = now
	n.until, n.heard, l.leader.lastAnyContact = now.Add(l.Silence()), now, now
	if id != l.leader.id {
		n.reprieve, l.leader.lastPeerContact = time.Time{}, now
	}
	switch {
	case id == l.leader.id:
		n.until, l.leader.lastSelfContact, l.leader.rejected = later(n.until, now.Add(leaderNodeLease)), now, false
	case l.leader.recovers(now):
		// The leader has just stalled, so the message may be old and its session may have closed. Keep the extra time
		// that the node was given to reconnect.
		n.until = later(n.until, l.leader.recovered)
	default:
		n.excused = time.Time{}
	}
}

// Expect starts a lease for a node that the state lists as connected, unless the node already has a lease. It
// is needed because a registration can be committed after its session has ended.
func (l *Table) Expect(id string, now time.Time) {
	if l.nodes[id] == nil && id != l.leader.id {
		l.nodes[id] = &lease{until: now.Add(termLeases * l.Silence()), heard: now}
	}
}

// Disconnect records that the session closed. It does not revoke the lease.
func (l *Table) Disconnect(id string) {
	if n := l.nodes[id]; n != nil {
		n.connected = false
	}
}

// Goodbye grants a node the grace period for a daemon restart.
func (l *Table) Goodbye(id string, now time.Time) {
	if n := l.nodes[id]; n != nil {
		n.left, n.until, n.excused, n.announced = now, now.Add(GoodbyeGrace), time.Time{}, true
	}
}

// Suspect handles a node that gossip suspects. If the node lost its session without announcing a stop, Suspect shortens
// its lease. Suspect reports whether the node is connected, in which case the session must probe the node.
func (l *Table) Suspect(id string, now time.Time) (connected bool) {
	n := l.nodes[id]
	if n == nil || n.connected || !n.left.IsZero() {
		return n != nil && n.connected
	}
	// Ignore a suspicion of the leader's own node. Also ignore all suspicions after the leader has stalled or lost its
	// link, because it then suspects all its peers.
	if id == l.leader.id || l.leader.recovers(now) || now.Before(n.reprieve) {
		return false
	}
	// Stop assuming that the node was stopped on purpose. A daemon that stops on purpose leaves gossip first, and is
	// never suspected.
	n.excused = time.Time{}
	n.awaited = false
	if soon := now.Add(suspectedLease); soon.Before(n.until) {
		n.until = soon
	}
	return false
}

// Acknowledge records the index that the node's kernel has applied.
func (l *Table) Acknowledge(id string, index uint64) {
	if n := l.nodes[id]; n != nil {
		n.acked = max(n.acked, index)
	}
}

// Expired returns the nodes whose lease has expired, sorted by ID, and the time of the next expiry.
// That time is zero if no lease is running.
func (l *Table) Expired(now time.Time) (ids []string, next time.Time) {
	for id, n := range l.nodes {
		if !n.until.After(now) {
			ids = append(ids, id)
		} else if next.IsZero() || n.until.Before(next) {
			next = n.until
		}
	}
	slices.Sort(ids)
	return ids, next
}

// Absence returns the start of a node's silence, and whether the node has announced a stop.
func (l *Table) Absence(id string) (since time.Time, announced bool) {
	if n := l.nodes[id]; n != nil {
		return n.heard, n.announced
	}
	return time.Time{}, false
}

// Contact returns the time of a node's last message, and of the last one that ended a silence: a missed heartbeat, or the
// time before the node's first session of this term. Both are zero if the node is down, or has had no such session.
func (l *Table) Contact(id string) (last, resumed time.Time) {
	if n := l.nodes[id]; n != nil {
		return n.received, n.resumed
	}
	return time.Time{}, time.Time{}
}

// Forget deletes the lease of a node that was marked down or removed.
func (l *Table) Forget(id string) { delete(l.nodes, id) }

// Extend adds the duration of a leader stall to every lease, because the leader could not receive heartbeats during the
// stall.
func (l *Table) Extend(by time.Duration) {
	for _, n := range l.nodes {
		n.until = n.until.Add(by)
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
