package raftstore

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/muster/muster/internal/histogram"
)

// Stats contains the metrics of one member.
type Stats struct {
	// Term rises with each election.
	Term uint64
	// RecentElections is the number of elections in the last 10 minutes, without leadership transfers.
	RecentElections int
	// LastLeader is when the member last received a message from a leader, or stepped down as the
	// leader. It is zero if neither has happened since the member started.
	LastLeader time.Time
	// LastQuorum is the latest time since which a majority of voters has responded to this member as their leader.
	LastQuorum time.Time
	// LastIndex is the index of the last stored entry. CommitIndex is the index of the last entry known to be
	// committed. AppliedIndex is the index of the last entry passed to the state machine.
	LastIndex, CommitIndex, AppliedIndex uint64
	// LogBytes is the size of the entries in the member's log.
	LogBytes int
	// Pending is the number of proposals that are waiting for their outcome.
	Pending int64
	// Proposals is the latency of proposals. Writes is the latency of appending to the log and
	// syncing it to disk.
	Proposals, Writes histogram.Counts
	// DiskLatency is the median of the latest Writes, of which those older than 30 s count as the fastest so far. DiskErr
	// is set if a write hangs or the last write failed.
	DiskLatency time.Duration
	DiskErr     error
	// LastWrite is the latency of the newest of the Writes.
	LastWrite time.Duration
}

// StatsOf returns the metrics of a member. It waits for neither raft nor the disk.
func StatsOf(s *Store) Stats {
	latency, err := s.compact.log.latest.summarySince(time.Now().Add(-writeLifetime))
	if _, hangs := s.stall.now(); hangs != nil {
		err = hangs
	}
	return Stats{
		DiskLatency: latency, DiskErr: err, LastLeader: s.raft.LastContact(), RecentElections: s.observedTransport.campaigns.count(),
		LastQuorum: s.lastQuorum(), LastWrite: s.compact.log.latest.last(),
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

// begin is called before a proposal. Call the returned function after the proposal.
func (p *proposals) begin() (done func()) {
	start := time.Now()
	p.pending.Add(1)
	return func() {
		p.pending.Add(-1)
		p.took.Since(start)
	}
}

// writeLifetime is how long a write shows the disk's latency. An idle cluster has no writes that replace the slow ones.
const writeLifetime = 30 * time.Second

// latestWrites tracks current disk latency, which a histogram of all writes does not show.
type latestWrites struct {
	mu      sync.Mutex
	took    [15]time.Duration // ring buffer
	at      [15]time.Time
	fastest time.Duration
	count   int
	err     error
}

func (w *latestWrites) record(took time.Duration, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := w.count % len(w.took)
	w.took[i], w.at[i], w.err = took, time.Now(), err
	if w.count == 0 || took < w.fastest {
		w.fastest = took
	}
	w.count++
}

func (w *latestWrites) last() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.took[max(0, w.count-1)%len(w.took)]
}

func (w *latestWrites) summarySince(start time.Time) (median time.Duration, last error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	took, n := w.took, min(w.count, len(w.took))
	for i := range n {
		if w.at[i].Before(start) {
			took[i] = w.fastest
		}
	}
	slices.Sort(took[:n])
	return took[n/2], w.err
}
