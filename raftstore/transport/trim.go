package transport

import (
	"io"

	"github.com/hashicorp/raft"
)

// Trim edits a leader's request to remove the entries that the follower has already applied. The arguments are the
// follower's term and applied index. If nothing is left for raft to do, Trim responds and returns false.
//
// Without Trim, raft would compare the applied entries with the follower's log, but compaction may have removed them
// from that log. The follower would then reject the request, receive a snapshot, reject the entries that follow the
// snapshot, and loop forever. The comparison is unnecessary: committed entries are the same for every later leader, and
// raft rejects earlier leaders by their term.
func Trim(rpc raft.RPC, term, applied uint64) (raft.RPC, bool) {
	switch r := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if r.PrevLogEntry > applied {
			break
		}
		rest, n := *r, uint64(len(r.Entries))
		rest.PrevLogEntry, rest.PrevLogTerm = 0, 0
		rest.Entries = r.Entries[min(n, applied-r.PrevLogEntry):]
		// The follower's log may extend beyond this request's last entry. Do not commit those extra entries, because
		// they may be from an earlier leader.
		rest.LeaderCommitIndex = min(r.LeaderCommitIndex, r.PrevLogEntry+n)
		rpc.Command = &rest
	case *raft.InstallSnapshotRequest:
		if r.Term != term || r.LastLogIndex > applied {
			break
		}
		// Acknowledge the snapshot, but discard it. Installing it would revert the state, and the log may no longer
		// have the entries that are needed to catch up again.
		go func() {
			_, err := io.Copy(io.Discard, rpc.Reader)
			rpc.Respond(&raft.InstallSnapshotResponse{Term: term, Success: err == nil}, err)
		}()
		return raft.RPC{}, false
	}
	return rpc, true
}
