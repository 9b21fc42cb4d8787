package state

import (
	"cmp"
	"iter"
	"maps"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
)

// maxNodeIndex is the highest Node.index. Overlay link addresses are derived from a 15-bit index,
// minus two /24 ranges that cloud providers use. See ingress.MaxNodeIndex.
const maxNodeIndex = 32254

const (
	nodeByIndex = iota
	nodeByEndpoint
	nodeByHostname
	nodeByPort // the ports that the node uses for the cluster
	nodeByDataPath
)

// KindNode is the kind of nodes.
const KindNode Kind = "node"

func nodeKind() *kind[*clusterpb.Node] {
	return &kind[*clusterpb.Node]{
		name: KindNode,
		key:  (*clusterpb.Node).GetId,
		indexes: []func(*clusterpb.Node) []string{
			nodeByIndex:    func(n *clusterpb.Node) []string { return []string{nodeIndexKey(n.GetIndex())} },
			nodeByEndpoint: endpointIndex,
			nodeByHostname: func(n *clusterpb.Node) []string { return []string{n.GetDescription().GetHostname()} },
			nodeByPort:     ownPortIndex,
			nodeByDataPath: func(n *clusterpb.Node) []string { return dataPathKeys(n.GetDescription()) },
		},
		item: func(n *clusterpb.Node) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_Node{Node: n}}
		},
		object:    (*raftpb.SnapshotItem).GetNode,
		returnsID: true,
		shiftTimes: func(old *clusterpb.Node, by time.Duration) *clusterpb.Node {
			n := shallow(old)
			if n.GetStatus() != nil {
				n.Status = shallow(n.GetStatus())
				shiftBack(by, &n.Status.Since, &n.Status.StaleSince)
			}
			n.Endpoints = shiftEndpoints(n.GetEndpoints(), by)
			n.TaintedAt = maps.Clone(n.GetTaintedAt())
			for key, at := range n.GetTaintedAt() {
				n.TaintedAt[key] = timestamppb.New(at.AsTime().Add(-by))
			}
			return n
		},
	}
}

func nodeIndexKey(index uint32) string { return strconv.FormatUint(uint64(index), 10) }

// Node returns the node with that id.
func (s *State) Node(id string) (*clusterpb.Node, bool) { return objectsOf(s).nodes.get(id) }

// Nodes yields every node, ordered by id.
func (s *State) Nodes() iter.Seq[*clusterpb.Node] { return objectsOf(s).nodes.all() }

// NodeCount returns the number of nodes, including those that are down.
func NodeCount(s *State) int { return objectsOf(s).nodes.len() }

// NodesNamed yields the nodes with that hostname, ordered by ID.
func NodesNamed(s *State, hostname string) iter.Seq[*clusterpb.Node] {
	return objectsOf(s).nodes.with(nodeByHostname, hostname)
}

// NodeName returns the [lifecycle.NodeName] of a node, or its ID if the node does not exist.
func NodeName(s *State, id string) string {
	n, _ := s.Node(id)
	return cmp.Or(lifecycle.NodeName(n), id)
}

// PutNode creates the node at version 0, or replaces its spec, role and raft_addr at the given
// version.
func PutNode(p *raftpb.PutNode) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutNode{PutNode: p}}
}

// ObserveNode records a node's observed state. Unset fields are left unchanged.
func ObserveNode(o *raftpb.ObserveNode) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_ObserveNode{ObserveNode: o}}
}

// DeleteNode removes a node, revokes its certificate and orphans its tasks. The revocation is
// stored until the certificate expires.
func DeleteNode(id string, expiresAt *timestamppb.Timestamp) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_DeleteNode{DeleteNode: &raftpb.DeleteNode{Id: id, ExpiresAt: expiresAt}}}
}

// ForgetNode removes a node and revokes its certificate. ForgetNode assumes that the certificate was just renewed, so
// the revocation lasts for the longest possible certificate lifetime.
func ForgetNode(s *State, id string, now time.Time) *raftpb.Change {
	return DeleteNode(id, timestamppb.New(now.Add(spec.LongestCertExpiry(s.Cluster()))))
}

// putNode creates the node at version 0, or replaces its spec, role and raft_addr at the given
// version. Observations do not change a node's version, so they do not conflict with spec edits.
func (tx *tx) putNode(p *raftpb.PutNode) error {
	if p.GetId() == "" {
		return reject(invalid, "a node needs an id")
	}
	old, exists := tx.nodes.get(p.GetId())
	if err := checkVersion("node "+p.GetId(), old.GetVersion(), p.GetVersion()); err != nil {
		return err
	}
	if !exists {
		var err error
		if old, err = tx.newNode(p.GetId()); err != nil {
			return err
		}
	}
	n := shallow(old)
	n.Spec, n.Role, n.RaftAddr = p.GetSpec(), p.GetRole(), p.GetRaftAddr()
	n.TaintedAt = tx.taintTimes(n)
	n.Version = tx.index
	n.UpdatedAt = timestamppb.New(tx.now)
	set(tx, &tx.nodes, n)
	tx.completeJoin(n)
	if old.GetRole() != n.GetRole() {
		tx.adoptImageTags(n)
	}
	return nil
}

// taintTimes returns Node.tainted_at for a node whose spec has been replaced.
func (tx *tx) taintTimes(n *clusterpb.Node) map[string]*timestamppb.Timestamp {
	evicting := constraint.Expelling(constraint.Taints(n), nil)
	if len(evicting) == 0 || !feature.PodTermination.In(tx.cluster.one()) {
		return nil
	}
	times := make(map[string]*timestamppb.Timestamp)
	for _, taint := range evicting {
		times[taint.Key] = cmp.Or(n.GetTaintedAt()[taint.Key], tx.stamp)
	}
	return times
}

// newNode returns a new node with its initial fields.
func (tx *tx) newNode(id string) (*clusterpb.Node, error) {
	if tx.revoked(id) {
		return nil, reject(precondition, "node %s was removed from the cluster: it can only join anew", id)
	}
	index, err := tx.nextNodeIndex()
	if err != nil {
		return nil, err
	}
	if c := tx.cluster.one(); c != nil {
		c := shallow(c)
		c.LastNodeIndex = index
		set(tx, &tx.cluster, c)
	}
	return &clusterpb.Node{Id: id, CreatedAt: timestamppb.New(tx.now), Index: index}, nil
}

// nextNodeIndex allocates an index for a new node. It uses every index in the range before it reuses one, because
// routes and links to a removed node may linger on nodes that were offline.
func (tx *tx) nextNodeIndex() (uint32, error) {
	last := tx.cluster.one().GetLastNodeIndex()
	for i := last + 1; i <= maxNodeIndex; i++ {
		if !tx.nodeIndexUsed(i) {
			return i, nil
		}
	}
	for i := uint32(1); i <= last; i++ {
		if !tx.nodeIndexUsed(i) {
			return i, nil
		}
	}
	return 0, reject(exhausted, "the cluster has %d nodes, which is the most it can have", maxNodeIndex)
}

func (tx *tx) nodeIndexUsed(index uint32) bool {
	return tx.nodes.has(nodeByIndex, nodeIndexKey(index))
}

// observeNode records a node's observed state and leaves unset fields unchanged. It is a no-op if
// the node no longer exists or nothing differs.
func (tx *tx) observeNode(o *raftpb.ObserveNode) error {
	old, ok := tx.nodes.get(o.GetId())
	if !ok {
		return nil
	}
	n := shallow(old)
	if o.GetDescription() != nil {
		n.Description = o.GetDescription()
	}
	if o.GetStatus() != nil {
		n.Status = tx.withStaleSince(old.GetStatus(), tx.nodeStatus(old.GetStatus(), o.GetStatus()))
	}
	if o.GetImages() != nil {
		n.Images = o.GetImages().GetImages()
	}
	if o.GetFound() != nil {
		n.Found = o.GetFound().GetAddresses()
	}
	if o.GetVolumes() != nil {
		n.Volumes = o.GetVolumes().GetVolumes()
	}
	if o.GetRaftAddr() != "" {
		n.RaftAddr = o.GetRaftAddr()
	}
	if proto.Equal(old, n) {
		return nil
	}
	n.UpdatedAt = timestamppb.New(tx.now)
	if o.GetImages() != nil {
		tx.recordImageTags(old, n)
	}
	if o.GetVolumes() == nil {
		set(tx, &tx.nodes, n)
		return nil
	}
	tx.recordLostCopies(old, n)
	set(tx, &tx.nodes, n)
	tx.recordFoundCopies(old, n)
	tx.recoverChoices(old, n)
	tx.completeEmptyChoices(n)
	tx.followStandaloneCopies(old, n)
	tx.pruneVolumeRecords()
	return nil
}

// nodeStatus fills in omitted fields. The Since field defaults to the time of the last state
// change. The address defaults to the last session's address, so that a briefly disconnected node
// still meets address constraints. MaxSentIndex remains until the node connects.
func (tx *tx) nodeStatus(old, next *clusterpb.NodeStatus) *clusterpb.NodeStatus {
	if sent := old.GetMaxSentIndex(); sent != 0 && !lifecycle.Connected(&clusterpb.Node{Status: next}) {
		next = shallow(next)
		next.MaxSentIndex = sent
	}
	if next.GetSince() != nil && next.GetAddr() != "" {
		return next
	}
	next = shallow(next)
	next.Addr = cmp.Or(next.GetAddr(), old.GetAddr())
	if next.GetSince() != nil {
		return next
	}
	next.Since = timestamppb.New(tx.now)
	if old.GetSince() != nil && old.GetState() == next.GetState() {
		next.Since = old.GetSince()
	}
	return next
}

// deleteNode removes a node, revokes its certificate, orphans its tasks that have not
// ended, and records its volumes as missing.
func (tx *tx) deleteNode(d *raftpb.DeleteNode) error {
	n, ok := tx.nodes.get(d.GetId())
	if !ok {
		return reject(notFound, "node %s is gone", d.GetId())
	}
	tx.recordLostCopies(n, nil)
	remove(tx, &tx.nodes, n)
	tx.revoke(n.GetId(), d.GetExpiresAt())
	tx.outdateGossipKeys()
	tx.releaseJoinToken(n)
	tx.orphanTasks(n)
	tx.pruneImageTags(nil)
	tx.pruneVolumeRecords()
	return nil
}
