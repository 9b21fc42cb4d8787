package manager

import (
	"fmt"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// Standing returns a node's effective role in the cluster; see [mtls.Standing]. The leader's state has every node. A
// follower may lag slightly or may have been offline for a long time. If a node is missing from a follower's state,
// the follower therefore accepts the role that the node presents, and leaves the final decision to the leader.
func (m *Manager) Standing(nodeID string, kind call.Callers) (call.Callers, error) {
	isLeader := m.cfg.Store.IsLeader() // read this first, so that a leader's state includes all earlier log entries
	return effectiveRole(m.cfg.Store.State(), isLeader, nodeID, kind)
}

// SurvivorStanding is like Standing for calls from a manager that is recovering the cluster. A manager that has
// restored a backup is unknown to all other nodes, so a manager certificate is accepted even if its node is missing
// from the state. A removed node is still rejected, and a demoted node counts as a worker.
func (m *Manager) SurvivorStanding(nodeID string, kind call.Callers) (call.Callers, error) {
	if kind != call.Manager {
		return m.Standing(nodeID, kind)
	}
	return effectiveRole(m.cfg.Store.State(), false, nodeID, kind)
}

func effectiveRole(st *state.State, isLeader bool, nodeID string, kind call.Callers) (call.Callers, error) {
	if removed(st, nodeID) {
		return 0, call.ErrRemoved(nodeID)
	}
	n, ok := st.Node(nodeID)
	switch {
	case ok && kind == call.Manager && n.GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER:
		return call.Worker, nil // the node's current role, which its next certificate will also have
	case ok && kind == call.Worker && call.GrantsRead(n.GetSpec().GetLabels()):
		return call.Worker | call.Reader, nil
	case !ok && isLeader && st.Cluster() != nil:
		return 0, call.ErrUnknown(nodeID)
	}
	return kind, nil
}

// RaftStanding is like Standing for raft traffic between managers. A follower accepts a node if the follower's state
// or raft configuration lists that node as a manager. A follower's state may lack a recent join or promotion. The
// follower therefore also trusts the node's certificate when the follower has no leader, or when the node is its
// leader.
func (m *Manager) RaftStanding(nodeID string, certified call.Callers) (call.Callers, error) {
	kind, err := m.Standing(nodeID, certified)
	if err != nil {
		return kind, err
	}
	leader, _ := m.cfg.Store.Leader()
	if leader == "" || leader == nodeID || m.votes(nodeID) {
		return certified, nil
	}
	if _, known := m.cfg.Store.State().Node(nodeID); known {
		return kind, nil
	}
	return 0, fmt.Errorf("manager %s is not a voter, according to this manager and the leader %s: %w", nodeID, leader, errdefs.ErrPermissionDenied)
}

func (m *Manager) votes(nodeID string) bool {
	for _, v := range m.cfg.Store.Members() {
		if v.ID == nodeID {
			return true
		}
	}
	return false
}
