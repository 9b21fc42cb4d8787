package membership

import (
	"time"

	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// connectTimeout is how long a worker may take to connect after it gets its certificate. A worker normally connects
// immediately. A cluster is limited to about 32,000 nodes, and without this timeout anyone with the join token could
// exhaust that limit.
const connectTimeout = time.Hour

// Controller returns the controller that deletes workers that never connected. The "since" argument is the time at
// which this manager became the leader. The keys are node IDs.
func Controller(since time.Time) *control.Controller {
	return &control.Controller{
		Name: "awaited nodes",
		Keys: func(s *state.State) (ids []string) {
			for n := range s.Nodes() {
				ids = append(ids, n.GetId())
			}
			return ids
		},
		KeysOf: func(_ *state.State, ref state.Ref) []string {
			if ref.Kind == state.KindNode {
				return []string{ref.ID}
			}
			return nil
		},
		Plan: func(s *state.State, id string, now time.Time) ([]*raftpb.Change, time.Duration) {
			n, ok := s.Node(id)
			if !ok || n.GetStatus() != nil || n.GetRole() != clusterpb.NodeRole_NODE_ROLE_WORKER {
				return nil, 0
			}
			// Start the timeout no earlier than this leader's term, because no node could connect to this leader before
			// then.
			from := since
			if at := n.GetCreatedAt().AsTime(); at.After(since) && !at.After(now) {
				from = at
			}
			if left := from.Add(connectTimeout).Sub(now); left > 0 {
				return nil, left
			}
			return []*raftpb.Change{state.ForgetNode(s, id, now)}, 0
		},
	}
}
