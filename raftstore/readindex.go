package raftstore

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// VerifyLeader makes a read linearizable: after nil, State holds every write that any
// member acknowledged before the call. It costs a round trip to a quorum, which
// concurrent calls share, and writes nothing. Errors are of kind Unavailable.
//
// This is the read index of Ongaro's dissertation, section 6.4. It need not wait for
// entries to be applied, because writes are acknowledged only after that.
func (s *Store) VerifyLeader(ctx context.Context) error {
	term, _ := s.lead.get()
	read := s.link.acks.reads.Add(1)
	if s.raft.State() == raft.Leader && s.raft.CurrentTerm() == term && s.link.acks.quorum(s.Members(), s.id, ack{term, read}) {
		return nil // the only voter needs neither a round trip nor its disk
	}
	return s.call(ctx, "verify leadership", func(ctx context.Context) error {
		for ctx.Err() == nil {
			if s.raft.State() != raft.Leader || s.raft.CurrentTerm() != term {
				return raft.ErrNotLeader
			}
			if s.link.acks.quorum(s.Members(), s.id, ack{term, read}) {
				return nil
			}
			// This only sends heartbeats now and waits for some. Its success proves nothing:
			// raft also counts members without a vote, and heartbeats sent before the read.
			if err := s.raft.VerifyLeader().Error(); err != nil {
				return err
			}
		}
		return context.Cause(ctx)
	})
}

// ack says that a member accepted a message of the leader of a term, which was sent after
// the read with that number had begun.
type ack struct{ term, read uint64 }

// acks keeps the latest ack of each member.
type acks struct {
	reads atomic.Uint64 // how many have begun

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

// quorum reports whether most voters still followed the leader after a read began.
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
