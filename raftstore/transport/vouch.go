package transport

import (
	"slices"

	"github.com/hashicorp/raft"
)

// Vouch returns a request for a vote so that raft judges it by term and log alone, if the
// candidate is among members, those of the receiver, but has no vote there yet.
//
// Raft refuses such a candidate, who stands only because its longer log gives it a vote. If the
// leader was lost before that entry reached the receiver, nobody else may be able to win, ever.
// Section 4.1 of Ongaro's dissertation therefore has votes granted whatever the configuration.
// Raft uses the id for this refusal only; it records a vote by the candidate's address.
func Vouch(rpc raft.RPC, members []raft.Server) raft.RPC {
	voter := slices.IndexFunc(members, func(s raft.Server) bool { return s.Suffrage == raft.Voter })
	staged := func(id []byte) bool {
		return voter >= 0 && slices.ContainsFunc(members, func(s raft.Server) bool { return s.ID == raft.ServerID(id) && s.Suffrage == raft.Nonvoter })
	}
	switch r := rpc.Command.(type) {
	case *raft.RequestPreVoteRequest:
		if vouched := *r; staged(r.ID) {
			vouched.ID, rpc.Command = []byte(members[voter].ID), &vouched
		}
	case *raft.RequestVoteRequest:
		if vouched := *r; staged(r.ID) {
			vouched.ID, rpc.Command = []byte(members[voter].ID), &vouched
		}
	}
	return rpc
}
