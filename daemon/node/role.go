package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/muster/muster/dispatcher/mtls"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/role"
	"github.com/muster/muster/raftstore"
)

// Backoff limits for requesting a certificate or voter status from the managers.
const roleRetryMin, roleRetryMax = time.Second, 30 * time.Second

// roleFollower performs the member's side of a role change. The role that managers send in the
// session may be stale, so it only triggers a certificate request. The issued certificate
// determines the role. See manager/membership/DESIGN.md.
type roleFollower struct {
	member   *member
	changed  wait.Signal // signaled when the managers or voters in the settings change
	settings atomic.Pointer[dispatchpb.Settings]
	// voteErr is the error from the last request to become a voter.
	voteErr atomic.Pointer[error]
}

func newRoleFollower(m *member) *roleFollower {
	return &roleFollower{member: m, changed: wait.NewSignal()}
}

// update stores the settings sent by the managers. It does not block.
func (f *roleFollower) update(s *dispatchpb.Settings) {
	old := f.settings.Swap(s)
	if !slices.Equal(old.GetManagerIds(), s.GetManagerIds()) || !slices.Equal(old.GetVoterIds(), s.GetVoterIds()) {
		f.changed.Notify()
	}
}

// run requests a new certificate or voter status whenever the member needs one, until ctx is done.
func (f *roleFollower) run(ctx context.Context) error {
	// Wait until the bootstrap or join that started this member has finished, because that operation already makes the
	// node a voter.
	if end, err := f.member.node.begin(ctx); err == nil {
		end()
	}
	retry := wait.Jittered(roleRetryMin, roleRetryMax)
	for ctx.Err() == nil {
		var again <-chan time.Time
		if f.requestMissing(ctx) {
			again = time.After(retry.Next())
		}
		select {
		case <-ctx.Done():
		case <-again:
		case <-f.changed:
			retry.Reset()
		}
	}
	return nil
}

// requestMissing requests a new certificate or voter status if the member needs either, and reports whether it did.
func (f *roleFollower) requestMissing(ctx context.Context) bool {
	m, settings := f.member, f.settings.Load()
	self, known := m.identity().NodeID, len(settings.GetManagerIds()) > 0
	switch {
	case known && slices.Contains(settings.GetManagerIds(), self) != m.isManager():
		m.renew.Notify()
	case m.store != nil && m.isManager() && (len(m.store.Members()) == 0 || known && !slices.Contains(settings.GetVoterIds(), self)):
		if err := m.requestVoterRole(ctx, m.otherManagers); err != nil && ctx.Err() == nil {
			m.log.WarnContext(ctx, "this manager is not a voter yet: will retry", "err", err)
			f.voteErr.Store(&err)
		}
	default:
		f.voteErr.Store(nil)
		return false
	}
	return true
}

// check returns the reason why this manager is not a voter, if any.
func (f *roleFollower) check(context.Context) error {
	if voteErr := f.voteErr.Load(); voteErr != nil {
		return *voteErr
	}
	return nil
}

// raftRole is like the manager's RaftStanding, but a nonvoting member accepts raft traffic only from current managers.
// A nonvoting member has an empty log, so it would grant its vote to any candidate. That includes a former manager that
// still lists this node as a voter. raftRole also rejects managers from before a recovery.
func (f *roleFollower) raftRole(nodeID string, kind call.Callers) (call.Callers, error) {
	store, managers := f.member.store, f.settings.Load().GetManagerIds()
	votes := slices.ContainsFunc(store.Members(), func(m raftstore.Member) bool { return m.Voter && m.ID == store.ID() })
	if !votes && len(managers) > 0 && !slices.Contains(managers, nodeID) || !f.member.recoveryPeer.acceptsRaft(nodeID) {
		return call.Worker, nil
	}
	return f.member.manager.RaftStanding(nodeID, kind)
}

// role returns the role that the member runs as. Its certificate may already name the next role.
func (m *member) role() clusterpb.NodeRole {
	if m.manager != nil {
		return role.Manager
	}
	return role.Worker
}

// Role returns the role that the node runs as. It is unspecified while no member is running.
func (n *Node) Role() clusterpb.NodeRole {
	if m := n.member.Load(); m != nil {
		return m.role()
	}
	return clusterpb.NodeRole_NODE_ROLE_UNSPECIFIED
}

// changeRole restarts the member if its certificate names another role. That certificate
// is on disk, so a daemon that crashes meanwhile starts in the new role too.
func (n *Node) changeRole(ctx context.Context) {
	end, err := n.begin(ctx)
	if err != nil {
		return
	}
	defer end()
	m := n.member.Load()
	if m == nil || m.role() == m.identity().Role {
		return
	}
	n.log.InfoContext(ctx, "changing this node's role", "role", mtls.RoleName(m.identity().Role))
	_, err = n.restart(ctx, m, m.startAgain)
	if err != nil {
		n.log.ErrorContext(ctx, "error while restarting in the new role", "err", err)
	}
}
