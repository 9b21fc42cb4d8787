package transport_test

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/raftstore/transport"
)

func TestVouch(t *testing.T) {
	const last = 10
	members := []raft.Server{{ID: "staged", Suffrage: raft.Nonvoter}, {ID: "a", Suffrage: raft.Voter}, {ID: "b", Suffrage: raft.Voter}}
	for name, c := range map[string]struct {
		members  []raft.Server
		id       string
		lastLog  uint64
		passesAs string
	}{
		"a voter":                          {members, "b", last + 1, "b"},
		"a non-voter":                      {members, "staged", last, "a"},
		"unknown member with a longer log": {members, "new", last + 1, "a"},
		"removed member":                   {members, "old", last, "old"},
		"the receiver has no log":          {nil, "a", last + 1, "a"},
	} {
		header := raft.RPCHeader{ID: []byte(c.id), Addr: []byte("addr")}
		for _, request := range []raft.WithRPCHeader{
			&raft.RequestPreVoteRequest{RPCHeader: header, LastLogIndex: c.lastLog},
			&raft.RequestVoteRequest{RPCHeader: header, LastLogIndex: c.lastLog},
		} {
			got, _ := transport.Vouch(raft.RPC{Command: request}, c.members, last).Command.(raft.WithRPCHeader)
			if h := got.GetRPCHeader(); string(h.ID) != c.passesAs || string(h.Addr) != "addr" || string(request.GetRPCHeader().ID) != c.id {
				t.Errorf("%s: %T was passed on as %s at %s, want %s", name, request, h.ID, h.Addr, c.passesAs)
			}
		}
	}
}
