package state

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// JoinToken returns the created join token with that ID, or nil.
func JoinToken(s *State, id string) *clusterpb.JoinToken { return joinTokenByID(s.Secrets(), id) }

// IsJoining reports whether a node has used a single-use token, and has not completed its join.
func IsJoining(s *State, nodeID string) bool { return pendingJoinToken(s.Secrets(), nodeID) != nil }

func joinTokenByID(s *clusterpb.ClusterSecrets, id string) *clusterpb.JoinToken {
	return findJoinToken(s, func(t *clusterpb.JoinToken) bool { return t.GetId() == id })
}

func pendingJoinToken(s *clusterpb.ClusterSecrets, nodeID string) *clusterpb.JoinToken {
	return findJoinToken(s, func(t *clusterpb.JoinToken) bool { return t.GetJoining() && t.GetNodeId() == nodeID })
}

func findJoinToken(s *clusterpb.ClusterSecrets, match func(*clusterpb.JoinToken) bool) *clusterpb.JoinToken {
	if i := slices.IndexFunc(s.GetJoinTokens(), match); i >= 0 {
		return s.GetJoinTokens()[i]
	}
	return nil
}

// CreateJoinToken stores a join token.
func CreateJoinToken(t *clusterpb.JoinToken) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_CreateJoinToken{CreateJoinToken: &raftpb.CreateJoinToken{Token: t}}}
}

// UseJoinToken records that a node joins with a token. It must precede the creation of a new node in the same command.
func UseJoinToken(id, nodeID string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_UseJoinToken{UseJoinToken: &raftpb.UseJoinToken{Id: id, NodeId: nodeID}}}
}

// DeleteJoinToken removes a join token.
func DeleteJoinToken(id string) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DeleteJoinToken{DeleteJoinToken: &raftpb.DeleteJoinToken{Id: id}}}
}

func (tx *tx) createJoinToken(t *clusterpb.JoinToken) error {
	if tx.secrets.one() == nil {
		return noCluster()
	}
	if joinTokenByID(tx.secrets.one(), t.GetId()) != nil {
		return reject(alreadyExists, "the join token already exists")
	}
	tx.setJoinTokens(append(slices.Clip(tx.secrets.one().GetJoinTokens()), t))
	return nil
}

func (tx *tx) useJoinToken(u *raftpb.UseJoinToken) error {
	old := joinTokenByID(tx.secrets.one(), u.GetId())
	switch {
	case old == nil:
		return reject(precondition, "the join token was revoked")
	case !old.GetSingleUse() || old.GetNodeId() == u.GetNodeId():
		return nil
	case old.GetNodeId() != "":
		return reject(precondition, "the join token was already used by node %s", old.GetNodeId())
	}
	_, isMember := tx.nodes.get(u.GetNodeId())
	t := shallow(old)
	t.NodeId = u.GetNodeId()
	t.UsedAt = timestamppb.New(tx.now)
	t.Joining = !isMember
	tx.replaceJoinToken(old, t)
	return nil
}

// completeJoin makes the use of a token final at the first write to a node that has connected. That write sets the
// node's availability.
func (tx *tx) completeJoin(n *clusterpb.Node) {
	old := pendingJoinToken(tx.secrets.one(), n.GetId())
	if old == nil || n.GetStatus() == nil {
		return
	}
	t := shallow(old)
	t.Joining = false
	tx.replaceJoinToken(old, t)
}

// releaseJoinToken makes a token unused again if its node is removed before it could get a task.
func (tx *tx) releaseJoinToken(n *clusterpb.Node) {
	old := pendingJoinToken(tx.secrets.one(), n.GetId())
	if old == nil {
		return
	}
	t := shallow(old)
	t.Joining = false
	if n.GetStatus() == nil || n.GetSpec().GetAvailability() == clusterpb.NodeSpec_AVAILABILITY_DRAIN {
		t.NodeId, t.UsedAt = "", nil
	}
	tx.replaceJoinToken(old, t)
}

func (tx *tx) deleteJoinToken(id string) {
	if joinTokenByID(tx.secrets.one(), id) != nil {
		tx.setJoinTokens(joinTokensExcept(tx.secrets.one(), func(t *clusterpb.JoinToken) bool { return t.GetId() == id }))
	}
}

func joinTokensExcept(s *clusterpb.ClusterSecrets, match func(*clusterpb.JoinToken) bool) []*clusterpb.JoinToken {
	return slices.DeleteFunc(slices.Clone(s.GetJoinTokens()), match)
}

func (tx *tx) replaceJoinToken(old, next *clusterpb.JoinToken) {
	tokens := slices.Clone(tx.secrets.one().GetJoinTokens())
	tokens[slices.Index(tokens, old)] = next
	tx.setJoinTokens(tokens)
}

func (tx *tx) setJoinTokens(tokens []*clusterpb.JoinToken) {
	next := shallow(tx.secrets.one())
	next.JoinTokens = tokens
	tx.setSecrets(next)
}

// shiftJoinTokens preserves the remaining lifetimes. Otherwise a clock that was a year ahead would add a year to them.
func shiftJoinTokens(tokens []*clusterpb.JoinToken, by time.Duration) (shifted []*clusterpb.JoinToken) {
	for _, old := range tokens {
		t := shallow(old)
		shiftBack(by, &t.ExpiresAt, &t.UsedAt)
		shifted = append(shifted, t)
	}
	return shifted
}
