package transport_test

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/muster/muster/raftstore/transport"
)

func TestTrimEntries(t *testing.T) {
	sent := raft.AppendEntriesRequest{PrevLogEntry: 5, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 6}, {Index: 7}}, LeaderCommitIndex: 9}
	type result struct{ prev, entries, commit uint64 }
	for applied, want := range map[uint64]result{4: {5, 2, 9}, 5: {0, 2, 7}, 6: {0, 1, 7}, 8: {0, 0, 7}} {
		rpc, _ := transport.Trim(raft.RPC{Command: &sent}, 1, applied)
		r := rpc.Command.(*raft.AppendEntriesRequest)
		if got := (result{r.PrevLogEntry, uint64(len(r.Entries)), r.LeaderCommitIndex}); got != want {
			t.Errorf("applied %d: %+v, want %+v", applied, got, want)
		}
	}
}

func TestTrimSnapshot(t *testing.T) {
	for _, tt := range []struct {
		term, applied uint64
		forRaft       bool
	}{{2, 4, true}, {2, 5, false}, {2, 6, false}, {3, 6, true}} {
		responses, data := make(chan raft.RPCResponse, 1), strings.NewReader("state")
		rpc := raft.RPC{Command: &raft.InstallSnapshotRequest{Term: 2, LastLogIndex: 5}, Reader: data, RespChan: responses}
		if _, got := transport.Trim(rpc, tt.term, tt.applied); got != tt.forRaft {
			t.Fatalf("%+v: got %t", tt, got)
		}
		if !tt.forRaft && (!(<-responses).Response.(*raft.InstallSnapshotResponse).Success || data.Len() > 0) {
			t.Errorf("%+v: the snapshot was not read and accepted", tt)
		}
	}
}
