package dispatcher

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/dispatcher/lease"
	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// sessionTable is the leader's table of nodes: their sessions, their leases and the low-water mark.
type sessionTable struct {
	statuses *statusQueue
	// lowWaterDue wakes lowWaterLoop.
	lowWaterDue wait.Signal

	mu     sync.Mutex
	byNode map[string]*session
	// arrived is closed and replaced whenever a session is admitted.
	arrived  chan struct{}
	leases   *lease.Table
	lowWater uint64
	// planned is the index of the last plan for which all affected sessions were marked.
	planned uint64
	// risen is closed and replaced whenever lowWater rises.
	risen chan struct{}
	// ownExpired is set once the lease of the leader's own node has expired in this term.
	ownExpired bool
}

func newSessionTable(leases *lease.Table, statuses *statusQueue) *sessionTable {
	return &sessionTable{
		statuses: statuses, lowWaterDue: wait.NewSignal(),
		byNode: make(map[string]*session), arrived: make(chan struct{}), leases: leases, risen: make(chan struct{}),
	}
}

// session returns the node's session, or nil, and a channel that is closed when any session is
// admitted.
func (r *sessionTable) session(nodeID string) (*session, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byNode[nodeID], r.arrived
}

// len is the number of sessions.
func (r *sessionTable) len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.byNode)
}

// sorted returns all sessions, ordered by node ID.
func (r *sessionTable) sorted() []*session {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Values(r.byNode), func(a, b *session) int { return cmp.Compare(a.nodeID, b.nodeID) })
}

// acceptPatches reports whether all connected nodes accept patches.
func (r *sessionTable) acceptPatches() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.byNode {
		if !s.acceptsPatches {
			return false
		}
	}
	return true
}

// admit makes s the node's session and closes the previous one. status is the status that results from the node's
// registration.
func (r *sessionTable) admit(s *session, status *clusterpb.NodeStatus) {
	r.mu.Lock()
	old := r.byNode[s.nodeID]
	r.byNode[s.nodeID] = s
	close(r.arrived)
	r.arrived = make(chan struct{})
	if r.leases.Connect(s.nodeID, status.GetSince().AsTime()) || r.ownExpired && s.nodeID == r.leases.Leader() {
		// A write that marks the node as disconnected or unwell may still be pending. In that case the registration
		// found the node still ready and wrote nothing. Queue the new status, so that it is committed after the pending
		// write and overrides that write.
		r.statuses.putNode(&raftpb.ObserveNode{Id: s.nodeID, Status: status})
	}
	r.mu.Unlock()
	if old != nil {
		old.kick()
	}
}

// dismiss records that s has closed, unless the node already has another session.
func (r *sessionTable) dismiss(s *session) {
	r.statuses.leave(s)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode[s.nodeID] == s {
		delete(r.byNode, s.nodeID)
		r.leases.Disconnect(s.nodeID)
		r.lowWaterDue.Notify()
	}
}

// expel removes the lease and the session of a node that is down or deleted. The node may still be
// connected but silent, and must register again. r.mu is held.
func (r *sessionTable) expel(nodeID string) {
	r.leases.Forget(nodeID)
	r.endSession(nodeID)
}

// endSession makes the node register again. r.mu is held.
func (r *sessionTable) endSession(nodeID string) {
	if s := r.byNode[nodeID]; s != nil {
		s.kick()
		delete(r.byNode, nodeID)
	}
}

func (r *sessionTable) recordContact(nodeID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leases.Heard(nodeID, time.Now())
}

func (r *sessionTable) contact(nodeID string) (last, resumed time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leases.Contact(nodeID)
}

func (r *sessionTable) recordQuorum(at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leases.RecordQuorum(at)
}

func (r *sessionTable) reject(nodeID string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leases.Reject(nodeID)
}

// period returns how often nodes should send a heartbeat now.
func (r *sessionTable) period() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leases.Period()
}

func (r *sessionTable) suspect(nodeID string) {
	r.mu.Lock()
	connected := r.leases.Suspect(nodeID, time.Now())
	s := r.byNode[nodeID]
	r.mu.Unlock()
	if connected && s != nil {
		// An unsolicited heartbeat requests a heartbeat from the worker.
		s.post(func(o *outbox) { o.heartbeats++ })
	}
}

// recordDisconnect records a graceful disconnect, unless the node has already reconnected. A host that is
// shutting down gets no grace period.
func (r *sessionTable) recordDisconnect(s *session) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode[s.nodeID] != s {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		r.leases.Forget(s.nodeID)
		s.disconnected = r.statuses.putNode(shutDown(s.nodeID, now))
		return
	}
	r.leases.Goodbye(s.nodeID, now)
	s.disconnected = r.statuses.putNode(disconnected(s.nodeID, now))
}

func (r *sessionTable) acknowledge(s *session, index uint64) {
	s.mu.Lock()
	s.acked = max(s.acked, index)
	s.mu.Unlock()
	r.mu.Lock()
	r.leases.Acknowledge(s.nodeID, index)
	r.mu.Unlock()
	r.lowWaterDue.Notify()
}

// tick returns for how long the leader has stalled, or 0; see [lease.Table.Tick].
func (r *sessionTable) tick(now time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leases.Tick(now)
}

// spread marks the sessions that a plan step affects, and updates the leases. It returns the sessions whose own tasks may
// have changed. st is the state that the plan was built from.
func (r *sessionTable) spread(s plan.Step, st *state.State) (owners []*session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.planned = s.Index()
	r.leases.SetPeriod(s.HeartbeatPeriod())
	ids := maps.Keys(s.Nodes)
	if s.All {
		ids = maps.Keys(r.byNode)
	}
	for id := range ids {
		sess := r.byNode[id]
		if sess == nil {
			continue
		}
		_, own := s.Nodes[id]
		sess.mu.Lock()
		sess.due.tasks = sess.due.tasks || own
		sess.due.shared = sess.due.shared || s.All
		sess.mu.Unlock()
		if own {
			owners = append(owners, sess)
		}
	}
	for id := range s.Nodes {
		if n, _ := st.Node(id); lifecycle.Connected(n) {
			r.leases.Expect(id, time.Now())
		}
	}
	for _, id := range s.Lost {
		r.expel(id)
	}
	return owners
}

// expired returns the nodes to mark down, how long they were silent, and the earliest time at which another lease can
// expire. Two kinds of expired lease do not mean that a node is down, and are handled here: the leases of nodes that
// may have stopped during an outage (see [lease.Table.Excuse]), and the lease of the leader's own node.
func (r *sessionTable) expired(now time.Time) (ids []string, silence time.Duration, next time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, since := range r.leases.Postpone(now) {
		r.endSession(id)
		r.statuses.putNode(presumedStopped(id, since))
	}
	ids, next = r.leases.Expired(now)
	if i := slices.Index(ids, r.leases.Leader()); i >= 0 {
		r.ownExpired = true
		r.expel(ids[i])
		r.statuses.putNode(leaderWithoutWorker(ids[i], now))
		r.lowWaterDue.Notify()
		ids = slices.Delete(ids, i, i+1)
	}
	silence = r.leases.Silence()
	if latest := now.Add(silence); next.IsZero() || next.After(latest) {
		next = latest
	}
	return ids, silence, next
}

// describeAbsence completes the status of a node whose lease has expired.
func (r *sessionTable) describeAbsence(id string, down *clusterpb.NodeStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if since, announced := r.leases.Absence(id); !since.IsZero() {
		down.Silence, down.Announced = durationpb.New(max(down.GetSince().AsTime().Sub(since), 0)), announced
	}
}

// removeDown removes the leases and sessions of nodes that were marked down.
func (r *sessionTable) removeDown(ids []string) {
	r.mu.Lock()
	for _, id := range ids {
		r.expel(id)
	}
	r.mu.Unlock()
	r.lowWaterDue.Notify()
}
