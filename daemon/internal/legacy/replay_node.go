package legacy

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

const maxNodeIndex = 32254

func (r *replica) putNode(n *clusterpb.Node) error {
	old := r.nodes[n.GetId()]
	if n.GetId() == "" || n.GetVersion() != old.GetVersion() {
		return errRejected
	}
	if old != nil {
		next := clone(old)
		next.Spec, next.Role, next.RaftAddr = n.GetSpec(), n.GetRole(), n.GetRaftAddr()
		n = next
	} else {
		n.CreatedAt, n.Index, n.Status = r.now, r.freeNodeIndex(), r.nodeStatus(nil, n.GetStatus())
		if n.GetIndex() == 0 || slices.ContainsFunc(r.revoked(), func(gone *clusterpb.RemovedNode) bool { return gone.GetId() == n.GetId() }) {
			return errRejected
		}
		if r.cluster != nil {
			r.cluster = clone(r.cluster)
			r.cluster.LastNodeIndex = n.GetIndex()
		}
	}
	n.Version, n.UpdatedAt = r.index, r.now
	put(r, r.nodes, n.GetId(), n)
	return nil
}

// freeNodeIndex returns the next unused index, or 0.
func (r *replica) freeNodeIndex() uint32 {
	used := make(map[uint32]bool)
	for _, n := range r.nodes {
		used[n.GetIndex()] = true
	}
	for i := range uint32(maxNodeIndex) {
		if index := (r.cluster.GetLastNodeIndex()+i)%maxNodeIndex + 1; !used[index] {
			return index
		}
	}
	return 0
}

// revoked returns the removed nodes whose certificates have not expired.
func (r *replica) revoked() []*clusterpb.RemovedNode {
	return slices.DeleteFunc(slices.Clone(r.cluster.GetRemovedNodes()), func(n *clusterpb.RemovedNode) bool {
		return !n.GetExpiresAt().AsTime().After(r.now.AsTime())
	})
}

func (r *replica) observeNode(o *raftpb.ObserveNode) {
	old := r.nodes[o.GetId()]
	if old == nil {
		return
	}
	n := clone(old)
	n.Description, n.RaftAddr = cmp.Or(o.GetDescription(), n.GetDescription()), cmp.Or(o.GetRaftAddr(), n.GetRaftAddr())
	n.Status = cmp.Or(r.nodeStatus(old.GetStatus(), o.GetStatus()), n.GetStatus())
	if o.GetImages() != nil {
		n.Images = o.GetImages().GetImages()
	}
	if !proto.Equal(old, n) {
		n.UpdatedAt = r.now
		put(r, r.nodes, n.GetId(), n)
	}
}

func (r *replica) nodeStatus(old, next *clusterpb.NodeStatus) *clusterpb.NodeStatus {
	if next != nil && next.GetSince() == nil {
		if next.Since = r.now; old.GetSince() != nil && old.GetState() == next.GetState() {
			next.Since = old.GetSince()
		}
	}
	return next
}

func (r *replica) deleteNode(d *raftpb.DeleteNode) error {
	n := r.nodes[d.GetId()]
	if n == nil {
		return errRejected
	}
	put(r, r.nodes, n.GetId(), nil)
	if r.cluster != nil {
		others := slices.DeleteFunc(r.revoked(), func(gone *clusterpb.RemovedNode) bool { return gone.GetId() == n.GetId() })
		r.cluster = clone(r.cluster)
		r.cluster.RemovedNodes = append(others, &clusterpb.RemovedNode{Id: n.GetId(), ExpiresAt: d.GetExpiresAt()})
	}
	for _, old := range r.tasks {
		if old.GetNodeId() == n.GetId() && !lifecycle.Ended(old.GetStatus().GetState()) {
			t := clone(old)
			t.Status.State, t.Status.At, t.Status.AppliedAt = lifecycle.Orphaned, r.now, r.now
			t.Status.Message, t.Status.Err = "", "node "+lifecycle.NodeName(n)+" was removed"
			r.setTask(t)
		}
	}
	return nil
}
