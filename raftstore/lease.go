package raftstore

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// checkLease makes the leader step down if a quorum neither responds nor listens. Raft's own lease includes the grace
// period, which only overloaded members should get.
func (e electionTimer) checkLease(ctx context.Context) {
	s := e.store
	term, members := s.raft.CurrentTerm(), s.Members()
	missing := Quorum(voters(members))
	var silent []string
	for _, m := range members {
		switch {
		case !m.Voter:
		case m.ID == s.id || time.Since(s.observedTransport.contact(m.ID).at) < e.lease:
			missing--
		default:
			silent = append(silent, m.Addr)
		}
	}
	for _, addr := range silent {
		if missing > 0 && e.listening(addr) {
			missing--
		}
	}
	if missing <= 0 {
		return
	}
	s.log.WarnContext(ctx, "a quorum of managers is unreachable: stepping down")
	// Raft has no API for stepping down, but any heartbeat of the current term makes it a follower. It ignores the
	// heartbeat if a later term has started.
	s.observedTransport.inbox.Put(raft.RPC{
		Command:  &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term},
		RespChan: make(chan raft.RPCResponse, 1),
	})
}
