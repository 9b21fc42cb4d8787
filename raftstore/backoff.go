package raftstore

import "time"

const (
	// electionWrites is the number of consecutive disk writes in an election. The candidate stores the term and its
	// vote in three transactions, and then the voter does the same.
	electionWrites = 6
	// maxBackoff limits the election timeout, in heartbeat timeouts. It allows maxWrite for each of the electionWrites.
	maxBackoff = 8
)

// electionBackoff computes the election timeout. Raft's election timer includes the disk writes of the election, so
// with a fixed timeout, every election on slow disks would be abandoned before its votes arrive.
type electionBackoff struct {
	base    time.Duration // the heartbeat timeout
	timeout time.Duration
	term    uint64
}

// next returns the timeout for the next election. While there is a leader, the timeout follows this member's disk
// latency. That is only an estimate: the latency may be outdated, and other members may be slower. The timeout
// therefore doubles with each term that has no leader. A partitioned member does not back off, because a failed
// pre-vote starts no term.
func (b *electionBackoff) next(term uint64, hasLeader bool, diskLatency time.Duration) time.Duration {
	switch {
	case hasLeader || b.timeout == 0:
		b.timeout = b.base + electionWrites*diskLatency
	case term != b.term:
		b.timeout *= 2
	}
	b.term = term
	b.timeout = min(b.timeout, maxBackoff*b.base)
	return b.timeout
}
