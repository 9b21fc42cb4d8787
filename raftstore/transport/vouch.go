package transport

import (
	"slices"

	"github.com/hashicorp/raft"
)

// Vouch rewrites a vote request so that raft evaluates only the candidate's term and log, not its membership. The
// request is rewritten only if the receiver may have missed the candidate's promotion to voter. The "members" argument
// is the receiver's configuration, and the "last" argument is the index of the receiver's last entry.
//
// Raft rejects a candidate that is not a voter in the receiver's configuration. Suppose that the leader is lost before
// the receiver gets the entry that promotes the candidate, and that the candidate has the longest log. Then no member
// can ever win an election. Section 4.1 of Ongaro's dissertation therefore grants votes regardless of the
// configuration.
func Vouch(rpc raft.RPC, members []raft.Server, last uint64) raft.RPC {
	voter := slices.IndexFunc(members, func(s raft.Server) bool { return s.Suffrage == raft.Voter })
	if voter < 0 {
		return rpc
	}
	// Raft uses the ID only for its membership check, and records a vote by the candidate's address.
	// The ID is replaced instead of cleared, because raft rejects an empty ID in a pre-vote.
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
