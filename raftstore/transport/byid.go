package transport

import (
	"io"

	"github.com/hashicorp/raft"
)

// ByID is raft's network transport, with the expected member ID added to each address. A manager that was
// reinstalled at its old address is a different member, and its responses must not be attributed to the old
// member.
type ByID struct{ *raft.NetworkTransport }

// AppendEntriesPipeline implements raft.Transport.
func (t ByID) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	return t.NetworkTransport.AppendEntriesPipeline(id, Named(id, target))
}

// AppendEntries implements raft.Transport.
func (t ByID) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return t.NetworkTransport.AppendEntries(id, Named(id, target), args, resp)
}

// RequestVote implements raft.Transport.
func (t ByID) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.NetworkTransport.RequestVote(id, Named(id, target), args, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t ByID) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.NetworkTransport.RequestPreVote(id, Named(id, target), args, resp)
}

// InstallSnapshot implements raft.Transport.
func (t ByID) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.NetworkTransport.InstallSnapshot(id, Named(id, target), args, resp, data)
}

// TimeoutNow implements raft.Transport.
func (t ByID) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, Named(id, target), args, resp)
}
