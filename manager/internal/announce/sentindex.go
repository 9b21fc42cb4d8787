package announce

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore/state"
)

// maxBatch is the number of nodes in one log entry.
const maxBatch = 100

// RecordSentIndexes stores the state's index in the status of each node that has had a session since the last call.
// It must run before the term's other writes and sessions, so that a copy of a manager's disk records the index at which
// the copy was made. It does nothing if there are several voters, because a copy of one of them cannot lead alone.
func RecordSentIndexes(ctx context.Context, store Store) error {
	s, voters := store.State(), 0
	for _, m := range store.Members() {
		if m.Voter {
			voters++
		}
	}
	if voters > 1 || !feature.StaleNodes.In(s.Cluster()) {
		return nil
	}
	var changes []*raftpb.Change
	for n := range s.Nodes() {
		if role.Votes(n) || n.GetStatus() == nil || n.GetStatus().GetMaxSentIndex() != 0 {
			continue
		}
		status := proto.CloneOf(n.GetStatus())
		status.MaxSentIndex = s.Index
		changes = append(changes, state.ObserveNode(&raftpb.ObserveNode{Id: n.GetId(), Status: status}))
	}
	for batch := range slices.Chunk(changes, maxBatch) {
		if err := store.Propose(ctx, batch...); err != nil {
			return err
		}
	}
	return nil
}

// sentIndex returns the highest index that a node can have seen, unless another log has diverged from this one. A node
// receives the epoch of a recovery without a session.
func sentIndex(s *state.State, n *clusterpb.Node) uint64 {
	recorded := n.GetStatus().GetMaxSentIndex()
	if recorded == 0 {
		return s.Index
	}
	return max(recorded, s.Cluster().GetRecovery().GetEpoch())
}
