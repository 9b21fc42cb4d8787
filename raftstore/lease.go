package raftstore

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// checkLease makes the leader step down unless a quorum responds or at least accepts TCP connections. Raft's own lease
// would expire too late, because it always includes the grace period. Only overloaded members should get that period.
func (e electionTimer) checkLease(ctx context.Context) {
	s := e.store
	term, members := s.raft.CurrentTerm(), s.Members()
	since, listening := time.Now().Add(-e.lease), map[string]bool{s.id: true}
	isLost := func(m Member) bool { return !listening[m.ID] && s.observedTransport.contact(m.ID).at.Before(since) }
	hasQuorum := func() bool {
		return voters(slices.DeleteFunc(slices.Clone(members), isLost)) >= Quorum(voters(members))
	}
	for _, m := range members {
		if m.Voter && isLost(m) && !hasQuorum() {
			listening[m.ID] = e.listening(m.Addr)
		}
	}
	if hasQuorum() { // includes the responses that arrived during the probes
		return
	}
	s.log.WarnContext(ctx, "a quorum of managers is unreachable: stepping down")
	// Raft has no API for stepping down, but any heartbeat of the current term turns a leader into a follower. Raft
	// ignores the heartbeat if a later term has started.
	s.observedTransport.inbox.Put(raft.RPC{
		Command:  &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term},
		RespChan: make(chan raft.RPCResponse, 1),
	})
}
