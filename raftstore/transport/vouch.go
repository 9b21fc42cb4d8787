package transport

import (
	"slices"

	"github.com/hashicorp/raft"
)

// Vouch returns a request for a vote so that raft judges it by term and log alone, if the
// receiver may have missed that the candidate was given a vote. members and last, the index of
// the last entry, are the receiver's.
//
// Raft refuses a candidate that it does not know as a voter. If the leader was lost before that
// news arrived, and the candidate has the longest log, nobody can win, ever. Section 4.1 of
// Ongaro's dissertation therefore has votes granted whatever the configuration.
func Vouch(rpc raft.RPC, members []raft.Server, last uint64) raft.RPC {
	voter := slices.IndexFunc(members, func(s raft.Server) bool { return s.Suffrage == raft.Voter })
	if voter < 0 {
		return rpc
	}
	// Raft uses the id for this refusal only, and records a vote by the candidate's address.
	// An empty id would pass in a vote, but not in a pre-vote.
	vouch := func(h *raft.RPCHeader, lastLog uint64) {
		i := slices.IndexFunc(members, func(s raft.Server) bool { return s.ID == raft.ServerID(h.ID) })
		if i < 0 && lastLog > last || i >= 0 && members[i].Suffrage != raft.Voter {
			h.ID = []byte(members[voter].ID)
		}
	}
	switch r := rpc.Command.(type) {
	case *raft.RequestPreVoteRequest:
		own := *r
		vouch(&own.RPCHeader, r.LastLogIndex)
		rpc.Command = &own
	case *raft.RequestVoteRequest:
		own := *r
		vouch(&own.RPCHeader, r.LastLogIndex)
		rpc.Command = &own
	}
	return rpc
}
