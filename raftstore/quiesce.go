package raftstore

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/internal/wait"
)

const (
	// maxQuietRoundTrip is the slowest response that lets a member quiesce. The next entry has to wait for the delayed
	// message, which is free only if the round trip is over before the leader has synced that entry.
	maxQuietRoundTrip = 5 * time.Millisecond
	// maxQuietPeriod is the interval between the heartbeats to a quiescent member. It is half of the shortest heartbeat
	// timeout of any release.
	maxQuietPeriod = 250 * time.Millisecond
	// maxQuietSilence is how long a member stays quiescent after a response.
	maxQuietSilence = maxQuietPeriod + 2*maxQuietRoundTrip
	// maxQuietDelay limits the delay of a message.
	maxQuietDelay = 5 * time.Second
)

// quiescence delays the messages with which an idle leader repeats its commit index, and aligns its heartbeats. A member
// is quiescent from the moment it acknowledges that the complete log is committed, until the log grows or a response is
// late or fails.
type quiescence struct {
	leadership *leadership
	period     time.Duration // of the heartbeats

	mu        sync.Mutex
	lastIndex uint64 // of the log, including a write in progress
	members   map[raft.ServerID]*quietMember
	waiters   int           // the callers that wait for a round of heartbeats
	awaited   chan struct{} // closed while there are waiters
}

// quietMember is a quiescent member.
type quietMember struct {
	silence       *time.Timer // wakes the member
	woken         chan struct{}
	nextHeartbeat time.Time
}

func newQuiescence(l *leadership, lease time.Duration) *quiescence {
	return &quiescence{
		leadership: l, period: min(maxQuietPeriod, lease/4),
		members: make(map[raft.ServerID]*quietMember), awaited: make(chan struct{}),
	}
}

// delay blocks until a message to a quiescent member is due. It returns when the term ends, because raft keeps sending
// heartbeats to a member until its replication call has returned.
func (q *quiescence) delay(id raft.ServerID, message *raft.AppendEntriesRequest) {
	term, termEnded := q.leadership.get()
	limit := maxQuietDelay
	var awaited <-chan struct{}
	q.mu.Lock()
	m, quiet := q.members[id]
	if quiet && isHeartbeat(message) {
		limit = time.Until(m.nextHeartbeat)
		awaited = q.awaited
	}
	q.mu.Unlock()
	if !quiet || message.Term != term {
		return
	}
	select {
	case <-m.woken:
	case <-termEnded:
	case <-awaited:
	case <-time.After(limit):
	}
}

// releaseHeartbeats lets all heartbeats pass without delay, until done is called.
func (q *quiescence) releaseHeartbeats() (done func()) {
	q.addWaiters(1)
	return func() { q.addWaiters(-1) }
}

func (q *quiescence) addWaiters(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiters == 0 {
		close(q.awaited)
	}
	q.waiters += n
	if q.waiters == 0 {
		q.awaited = make(chan struct{})
	}
}

// record records the outcome of a heartbeat or of any other AppendEntries call.
func (q *quiescence) record(id raft.ServerID, sent *raft.AppendEntriesRequest, accepted bool, roundTrip time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch m, quiet := q.members[id]; {
	case !accepted || roundTrip > maxQuietRoundTrip:
		q.wakeLocked(id)
	case quiet:
		m.silence.Reset(maxQuietSilence)
		m.nextHeartbeat = time.Now().Add(wait.UntilTick(q.period))
	case !isHeartbeat(sent) && sent.PrevLogEntry == q.lastIndex && sent.LeaderCommitIndex == q.lastIndex:
		q.members[id] = &quietMember{silence: time.AfterFunc(maxQuietSilence, func() { q.wake(id) }), woken: make(chan struct{})}
	}
}

// beginWrite wakes all members, before the entries up to lastIndex are written to the log.
func (q *quiescence) beginWrite(lastIndex uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lastIndex = lastIndex
	for id := range q.members {
		q.wakeLocked(id)
	}
}

func (q *quiescence) wake(id raft.ServerID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.wakeLocked(id)
}

func (q *quiescence) wakeLocked(id raft.ServerID) {
	if m, quiet := q.members[id]; quiet {
		m.silence.Stop()
		close(m.woken)
		delete(q.members, id)
	}
}
