package raftstore

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/muster/muster/internal/histogram"
)

// Stats are the figures of one member.
type Stats struct {
	// Term rises with each election.
	Term uint64
	// LastLeader is when it last received a message from a leader, or stepped down as one. It
	// is zero if neither has happened since it started.
	LastLeader time.Time
	// LastIndex, CommitIndex and AppliedIndex are of the last entry that the member
	// has stored, knows to be on a majority, and has handed to its state machine.
	LastIndex, CommitIndex, AppliedIndex uint64
	// LogBytes is the size of the entries in its log.
	LogBytes int
	// Pending is how many proposals wait for their outcome.
	Pending int64
	// Proposals is how long they waited, Writes how long it took to append to the log
	// and sync it to disk.
	Proposals, Writes histogram.Counts
	// DiskLatency is the median of the latest Writes. DiskErr says that a write hangs, or
	// why the last one failed.
	DiskLatency time.Duration
	DiskErr     error
}

// StatsOf returns the figures of a member. It waits neither for raft nor for the disk.
func StatsOf(s *Store) Stats {
	latency, err := s.compact.log.latest.summary()
	if _, hangs := s.stall.now(); hangs != nil {
		err = hangs
	}
	return Stats{
		DiskLatency: latency, DiskErr: err, LastLeader: s.raft.LastContact(),
		Term: s.raft.CurrentTerm(), AppliedIndex: s.raft.AppliedIndex(), CommitIndex: s.raft.CommitIndex(), LastIndex: s.raft.LastIndex(),
		LogBytes: s.compact.log.bytes(), Writes: s.compact.log.writes.Counts(),
		Pending: s.proposals.pending.Load(), Proposals: s.proposals.took.Counts(),
	}
}

// proposals measures a member's proposals.
type proposals struct {
	pending atomic.Int64
	took    histogram.Histogram
}

// begin is called before a proposal; what it returns, after it.
func (p *proposals) begin() (done func()) {
	began := time.Now()
	p.pending.Add(1)
	return func() {
		p.pending.Add(-1)
		p.took.Since(began)
	}
}

// latestWrites tells how the disk is now, which a histogram of all writes does not.
type latestWrites struct {
	mu    sync.Mutex
	took  [15]time.Duration // a ring
	count int
	err   error
}

func (w *latestWrites) record(took time.Duration, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.took[w.count%len(w.took)], w.err = took, err
	w.count++
}

func (w *latestWrites) summary() (median time.Duration, last error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	took, n := w.took, min(w.count, len(w.took))
	slices.Sort(took[:n])
	return took[n/2], w.err
}
