package lease

import (
	"time"

	"github.com/muster/muster/internal/wait"
)

const (
	// TickPeriod is the longest interval at which the leader calls [Table.Tick].
	TickPeriod = wait.Tick
	// leaderNodeLease is how long the leader's own worker may be silent before it counts as broken
	// rather than delayed.
	leaderNodeLease = 30 * time.Second
	// isolationLeases is how many lease durations a node may be silent while all other nodes are silent too.
	isolationLeases = 5
)

// leader holds the evidence on whether the leader itself is running normally.
type leader struct {
	id string // the leader's node ID
	// ticked is the time of the last Tick.
	ticked time.Time
	// lastSelfContact and lastAnyContact are the times of the last message from the leader's own worker, and from any worker.
	lastSelfContact, lastAnyContact time.Time
	// lastPeerContact is the time of the last message from another node's worker.
	lastPeerContact time.Time
	// lastQuorum is the time of the last contact with a quorum, or zero if it is unknown.
	lastQuorum time.Time
	// lastArrival is when a node most recently made its first connection of this term.
	lastArrival time.Time
	// rejected is set when the registration of the leader's own worker is rejected, and cleared by that worker's next
	// message.
	rejected bool
	// isolated is set if several nodes were silent at the last Tick, and no other node was in contact.
	isolated bool
	// recovered is the end of the period in which nodes may reconnect after the leader's last stall.
	recovered time.Time
}

func (s *leader) recovers(now time.Time) bool { return now.Before(s.recovered) }

// SetLeader sets the ID of the leader's own node, at the start of a term. The lease of that node is
// longer, and its expiry does not mean that the node is down.
func (l *Table) SetLeader(id string, now time.Time) {
	// Set lastSelfContact to a future time, so that the initial silence does not count as a stall. The leader's own
	// worker needs as long as any other worker to find the new leader.
	l.leader = leader{id: id, ticked: now, lastSelfContact: now.Add(l.Silence())}
	if n := l.nodes[id]; n != nil {
		n.until = later(n.until, now.Add(leaderNodeLease))
	}
}

// Leader returns the ID of the leader's own node.
func (l *Table) Leader() string { return l.leader.id }

// Reject records that a node's registration was rejected. If that node is the leader's own, the silence of its worker
// does not indicate a stall. The worker may simply be unable to register until another node is marked down.
func (l *Table) Reject(id string) { l.leader.rejected = l.leader.rejected || id == l.leader.id }

// RecordQuorum records the time of the leader's last contact with a quorum of managers.
func (l *Table) RecordQuorum(at time.Time) { l.leader.lastQuorum = at }

// Tick checks whether the leader has stalled, and returns for how long, or 0. Call it before
// every [Table.Expired]. After a stall the nodes get as much time as in a new term, because
// they may have closed their sessions.
func (l *Table) Tick(now time.Time) (stall time.Duration) {
	late := max(0, now.Sub(l.leader.ticked)-TickPeriod)
	l.leader.ticked = now
	l.Extend(late)
	l.awaitBacklog(now)
	l.awaitLink(now)
	if late > max(l.period/2, TickPeriod) {
		stall = late
	}
	if stall = max(stall, l.receiveStall(now), l.quorumStall(now)); stall == 0 {
		return 0
	}
	l.leader.recovered = now.Add(termLeases * l.Silence())
	for id, n := range l.nodes {
		if id != l.leader.id {
			n.until, n.heard = later(n.until, l.leader.recovered), now
		}
	}
	if stall > Outage {
		l.Excuse(now)
	}
	return stall
}

// awaitBacklog extends the leases of the nodes that have not connected in this term yet, because their handshakes may
// be queued. It does so only while other nodes are still arriving, and skips suspected nodes. Each arriving node causes
// only one extension, so the wait is finite.
func (l *Table) awaitBacklog(now time.Time) {
	until := l.leader.lastArrival.Add(l.Silence())
	if until.Before(now) {
		return
	}
	for _, n := range l.nodes {
		if n.awaited {
			n.until = later(n.until, until)
		}
	}
}

// awaitLink extends the leases while several nodes are silent and no other node is in contact, because the leader's own
// link is then the likelier fault. As after a stall, the nodes get time to reconnect once the first one is back. Unlike a
// stall, the wait is limited, because the nodes may have lost power together. A single silent node is no evidence.
func (l *Table) awaitLink(now time.Time) {
	isQuiet := !l.leader.lastPeerContact.IsZero() && now.Sub(l.leader.lastPeerContact) > l.overdue()
	isBack := l.leader.isolated && !isQuiet
	l.leader.isolated = isQuiet && l.countExpected() > 1
	limit := isolationLeases * l.Silence()
	switch {
	case isBack:
		limit += termLeases * l.Silence()
	case !l.leader.isolated:
		return
	}
	for id, n := range l.nodes {
		if l.isExpected(id) && now.Sub(n.heard) > l.overdue() {
			// Nodes that fell silent together expire together, so that none gets the replacements for another.
			silentSince := earlier(l.leader.lastPeerContact, n.heard.Add(l.overdue()))
			n.reprieve = earlier(now.Add(termLeases*l.Silence()), silentSince.Add(limit))
			n.until = later(n.until, n.reprieve)
		}
	}
}

// countExpected returns the number of nodes that should be sending heartbeats over the network.
func (l *Table) countExpected() (expected int) {
	for id := range l.nodes {
		if l.isExpected(id) {
			expected++
		}
	}
	return expected
}

// isExpected reports whether a node with a lease should be sending heartbeats over the network.
func (l *Table) isExpected(id string) bool { return id != l.leader.id && l.nodes[id].left.IsZero() }

// overdue returns the silence after which a heartbeat has been missed.
func (l *Table) overdue() time.Duration { return l.period * 3 / 2 }

// receiveStall returns how long the leader has been unable to receive heartbeats, or 0. A throttled process can run its
// timers almost on time while its connections fall behind. receiveStall detects this condition from the heartbeats of
// the leader's own worker. Those heartbeats take the same code path as all others, but do not cross the network.
func (l *Table) receiveStall(now time.Time) time.Duration {
	overdue := l.overdue()
	silent := now.Sub(l.leader.lastSelfContact)
	brokenProbe := l.leader.rejected || silent > leaderNodeLease && now.Sub(l.leader.lastAnyContact) <= overdue
	if l.leader.id == "" || silent <= overdue || brokenProbe {
		return 0
	}
	return silent
}

// quorumStall returns how long the leader has been partitioned from the other managers, or 0. With long raft timeouts,
// such a leader outlasts the leases of the nodes. It would commit their expiry as soon as the partition heals.
func (l *Table) quorumStall(now time.Time) time.Duration {
	silent := now.Sub(l.leader.lastQuorum)
	if l.leader.lastQuorum.IsZero() || silent <= max(l.overdue(), time.Second) {
		return 0
	}
	return silent
}
