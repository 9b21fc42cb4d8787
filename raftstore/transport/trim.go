package transport

import (
	"io"

	"github.com/hashicorp/raft"
)

// Trim returns a leader's request without what the follower has applied already. term and
// applied are the follower's. If nothing is left for raft to do, Trim answers and returns false.
//
// Raft compares such entries with its log, from which a snapshot may have removed them. It
// then refuses them, is sent a snapshot, refuses what follows that, and so on for ever. The
// comparison is needless: what is committed is the same for every later leader, and raft
// refuses earlier ones by their term.
func Trim(rpc raft.RPC, term, applied uint64) (raft.RPC, bool) {
	switch r := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if r.PrevLogEntry > applied {
			break
		}
		rest, n := *r, uint64(len(r.Entries))
		rest.PrevLogEntry, rest.PrevLogTerm = 0, 0
		rest.Entries = r.Entries[min(n, applied-r.PrevLogEntry):]
		// What the log has beyond these entries may be an earlier leader's.
		rest.LeaderCommitIndex = min(r.LeaderCommitIndex, r.PrevLogEntry+n)
		rpc.Command = &rest
	case *raft.InstallSnapshotRequest:
		if r.Term != term || r.LastLogIndex > applied {
			break
		}
		// Raft would set its state back, to before entries that it may no longer have.
		go func() {
			_, err := io.Copy(io.Discard, rpc.Reader)
			rpc.Respond(&raft.InstallSnapshotResponse{Term: term, Success: err == nil}, err)
		}()
		return raft.RPC{}, false
	}
	return rpc, true
}
