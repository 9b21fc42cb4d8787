package membership

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore"
	"github.com/muster/muster/raftstore/state"
)

// minVoters is the minimum number of voters that remain after dead managers are cleaned up. Removing
// one dead voter out of three would not improve fault tolerance, and the dead voter may still return.
const minVoters = 3

// view holds all inputs of a plan.
type view struct {
	state     *state.State
	leader    string
	members   []raftstore.Member
	reachable map[string]bool
	now       time.Time
}

// step is one action on a node. Exactly one of removeVote, successors and changes is set.
type step struct {
	node   *clusterpb.Node
	reason string

	removeVote bool
	// successors are the candidates for a leadership transfer.
	successors []string
	changes    []*raftpb.Change
}

// plan returns the next step for each node that needs one. The caller executes only one of the steps and then calls
// plan again. The second result is the delay before replanning even if nothing changes, or 0 for never.
func (v view) plan() (steps []*step, again time.Duration) {
	if !feature.RoleChanges.In(v.state.Cluster()) {
		return nil, 0
	}
	for _, m := range v.members {
		// Remove a raft member whose node is not in the state. Removing a node does not take the Lock, so a node may
		// become a voter just after it was removed from the state.
		if _, known := v.state.Node(m.ID); !known && m.ID != v.leader {
			steps = append(steps, &step{node: &clusterpb.Node{Id: m.ID}, reason: "a removed node loses its vote", removeVote: true})
		}
	}
	timeout := spec.DeadManagerTimeout(v.state.Cluster().GetSpec())
	for n := range v.state.Nodes() {
		next := v.towardsDesired(n)
		if next == nil && timeout > 0 && role.Desired(n) == role.Manager && lifecycle.Down(n) {
			left := n.GetStatus().GetSince().AsTime().Add(timeout).Sub(v.now)
			if left <= 0 {
				next, left = v.cleanUp(n), timeout // poll, because the state does not change when raft loses contact
			}
			again = min(cmp.Or(again, left), left)
		}
		if next != nil {
			steps = append(steps, next)
		}
	}
	return steps, again
}

// towardsDesired returns the next step toward the node's desired role, or nil. A demoted node loses
// its raft vote before it loses the manager role. A promoted node gains the role before it gains a
// vote. Every voter is therefore a manager.
func (v view) towardsDesired(n *clusterpb.Node) *step {
	want := role.Desired(n)
	member := slices.ContainsFunc(v.members, func(m raftstore.Member) bool { return m.ID == n.GetId() })
	switch {
	case n.GetId() == v.leader && want == role.Worker:
		if successors := v.remainingVoters(); len(successors) > 0 {
			return &step{node: n, reason: "the leader is demoted and transfers leadership", successors: successors}
		}
		// No other voter remains. This happens after concurrent demotions, or after the cluster was
		// recovered from this manager.
		return write(n, "the last manager remains a manager", put(n, role.Manager, role.Manager))
	case member && (want == role.Worker || n.GetRole() == role.Worker):
		return &step{node: n, reason: "a demoted manager loses its vote", removeVote: true}
	case !member && n.GetRole() == role.Manager && (want == role.Worker || role.Votes(n)):
		return write(n, "a manager without its vote becomes a worker", put(n, role.Worker, want))
	case n.GetRole() == role.Worker && want == role.Manager && lifecycle.Connected(n) && !n.GetDescription().GetRunsManager():
		return write(n, "a promoted worker becomes a manager", put(n, role.Manager, want))
	}
	return nil
}

// remainingVoters returns the voters that are not being demoted.
func (v view) remainingVoters() (ids []string) {
	for _, m := range v.members {
		if n, _ := v.state.Node(m.ID); m.Voter && role.Desired(n) == role.Manager {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// cleanUp returns the step for a node that should be a manager but has been down for too long, or
// nil.
func (v view) cleanUp(dead *clusterpb.Node) *step {
	if v.reachable[dead.GetId()] {
		return nil
	}
	if spare := v.spare(); spare != nil {
		// The dead manager and the spare worker swap roles, so the number of managers stays the same even if the dead
		// one returns.
		demoted := put(dead, dead.GetRole(), role.Worker)
		proto.Merge(demoted.GetSpec(), &clusterpb.NodeSpec{Labels: map[string]string{role.SpareLabel: role.SpareValue}})
		return write(dead, "a dead manager is replaced by a spare", demoted, put(spare, role.Worker, role.Manager))
	}
	if voters := v.remainingVoters(); len(voters) > minVoters && slices.Contains(voters, dead.GetId()) {
		return &step{node: dead, reason: "a dead manager loses its vote", removeVote: true}
	}
	return nil
}

// spare returns a worker that may be promoted automatically, or nil.
func (v view) spare() *clusterpb.Node {
	if !v.state.Cluster().GetSpec().GetAutoPromote() {
		return nil
	}
	for n := range v.state.Nodes() {
		if role.Spare(n) {
			return n
		}
	}
	return nil
}

func write(n *clusterpb.Node, reason string, puts ...*raftpb.PutNode) *step {
	s := &step{node: n, reason: reason}
	for _, p := range puts {
		s.changes = append(s.changes, state.PutNode(p))
	}
	return s
}

// put returns a write that sets a node's actual and desired roles.
func put(n *clusterpb.Node, actual, desired clusterpb.NodeRole) *raftpb.PutNode {
	p := &raftpb.PutNode{Id: n.GetId(), Version: n.GetVersion(), Role: actual, Spec: cmp.Or(proto.CloneOf(n.GetSpec()), &clusterpb.NodeSpec{})}
	p.Spec.Role = desired
	if actual == n.GetRole() {
		p.RaftAddr = n.GetRaftAddr()
	}
	return p
}
