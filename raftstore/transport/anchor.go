package transport

import "github.com/hashicorp/raft"

// Anchor lets a follower accept the entries that follow a snapshot from its leader.
//
// Raft checks the entry before them by its log, unless the log ends before the snapshot. If it
// goes further, by an old leader's entries or because an answer was lost, that entry is missing
// or wrong. Raft then refuses, is sent the snapshot again, and so on for ever.
type Anchor struct {
	// Applied returns the last index that the follower has applied.
	Applied func() uint64

	snapshot uint64 // last index of the snapshot that was sent last
}

// Amend returns the request, without that check where the snapshot makes it needless: what
// is committed is the same for every leader. Call it with all requests, one at a time.
func (a *Anchor) Amend(rpc raft.RPC) raft.RPC {
	switch r := rpc.Command.(type) {
	case *raft.InstallSnapshotRequest:
		a.snapshot = r.LastLogIndex
	case *raft.AppendEntriesRequest:
		if a.snapshot == 0 || r.PrevLogEntry != a.snapshot || a.Applied() < a.snapshot {
			break
		}
		amended := *r
		amended.PrevLogEntry, amended.PrevLogTerm = 0, 0
		// What the log has beyond these entries may be an old leader's.
		amended.LeaderCommitIndex = min(r.LeaderCommitIndex, a.snapshot+uint64(len(r.Entries)))
		rpc.Command = &amended
	}
	return rpc
}
