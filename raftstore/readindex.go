package raftstore

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// VerifyLeader makes a read linearizable. After a nil error, State contains every write that any member acknowledged
// before the call. VerifyLeader writes nothing and costs one round trip to a quorum, shared by concurrent calls. Errors
// are Unavailable.
//
// This is the read index algorithm from section 6.4 of Ongaro's dissertation. Unlike that algorithm, VerifyLeader does
// not wait for entries to be applied, because a write is acknowledged only after it is applied.
func (s *Store) VerifyLeader(ctx context.Context) error {
	term, _ := s.leadership.get()
	read := s.observedTransport.acks.reads.Add(1)
	if s.raft.State() == raft.Leader && s.raft.CurrentTerm() == term && s.observedTransport.acks.quorum(s.Members(), s.id, ack{term, read}) {
		return nil // the only voter needs neither a round trip nor its disk
	}
	defer s.observedTransport.quiet.releaseHeartbeats()()
	return s.call(ctx, "verify leadership", func(ctx context.Context) error {
		for ctx.Err() == nil {
			if s.raft.State() != raft.Leader || s.raft.CurrentTerm() != term {
				return raft.ErrNotLeader
			}
			if s.observedTransport.acks.quorum(s.Members(), s.id, ack{term, read}) {
				return nil
			}
			// This call only triggers heartbeats and waits for some responses. Its success proves nothing, because raft
			// also counts responses from non-voters and responses to heartbeats sent before the read.
			if err := s.raft.VerifyLeader().Error(); err != nil {
				return err
			}
		}
		return context.Cause(ctx)
	})
}

// ack records that a member accepted a message from the leader of the given term. Reads are numbered in sequence. The
// "read" field identifies the last read that started before the message was sent.
type ack struct{ term, read uint64 }

// acks keeps the latest ack of each member.
type acks struct {
	reads atomic.Uint64 // number of reads started

	mu     sync.Mutex
	latest map[string]ack
}

func (a *acks) record(member string, next ack) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if last := a.latest[member]; next.term > last.term || next.term == last.term && next.read > last.read {
		a.latest[member] = next
	}
}

// quorum reports whether a majority of voters still followed the leader after a read started.
func (a *acks) quorum(members []Member, leader string, want ack) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := 0
	for _, m := range members {
		if last := a.latest[m.ID]; m.Voter && (m.ID == leader || last.term == want.term && last.read >= want.read) {
			n++
		}
	}
	return n >= Quorum(voters(members))
}
