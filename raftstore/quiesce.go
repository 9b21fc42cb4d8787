package raftstore

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxQuietRoundTrip is the slowest response that lets a member quiesce. The next entry has to wait for the delayed
	// message, which is free only if the round trip is over before the leader has synced that entry.
	maxQuietRoundTrip = 5 * time.Millisecond
	// maxQuietSilence is how long a member stays quiescent after a response. It exceeds the longest pause between two
	// heartbeats with default timeouts, and is half of the shortest heartbeat timeout of any release.
	maxQuietSilence = 250 * time.Millisecond
	// maxQuietDelay limits the delay of a message.
	maxQuietDelay = 5 * time.Second
)

// quiescence delays the messages with which an idle leader repeats its commit index. A member is quiescent from the
// moment it acknowledges that the complete log is committed, until the log grows or a response is late or fails.
type quiescence struct {
	leadership *leadership

	mu        sync.Mutex
	lastIndex uint64 // of the log, including a write in progress
	members   map[raft.ServerID]quietMember
}

// quietMember is a quiescent member.
type quietMember struct {
	silence *time.Timer // wakes the member
	woken   chan struct{}
}

func newQuiescence(l *leadership) *quiescence {
	return &quiescence{leadership: l, members: make(map[raft.ServerID]quietMember)}
}

// delay blocks while a member is quiescent. It returns when the term ends, because raft keeps sending heartbeats to a
// member until its replication call has returned.
func (q *quiescence) delay(id raft.ServerID, term uint64) {
	q.mu.Lock()
	m, quiet := q.members[id]
	q.mu.Unlock()
	current, termEnded := q.leadership.get()
	if !quiet || term != current {
		return
	}
	select {
	case <-m.woken:
	case <-termEnded:
	case <-time.After(maxQuietDelay):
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
	case !isHeartbeat(sent) && sent.PrevLogEntry == q.lastIndex && sent.LeaderCommitIndex == q.lastIndex:
		q.members[id] = quietMember{silence: time.AfterFunc(maxQuietSilence, func() { q.wake(id) }), woken: make(chan struct{})}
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
