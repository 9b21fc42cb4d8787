package plan

import (
	"slices"
	"sync"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/dispatch/stalepeer"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
)

// A node without a session is stale: its kernel still forwards traffic, with the tables that it last received. It stays
// in the mesh even when it is marked down, and its peers protect themselves from its outdated tables. See "Stale nodes"
// in ingress/DESIGN.md.

// keepsStaleNodes reports whether all nodes that receive the mesh can handle stale peers.
func keepsStaleNodes(v View) bool { return stalepeer.AllHandle(v.Nodes()) }

// staleRule returns the result of keepsStaleNodes for one view.
type staleRule func() bool

// newStaleRule returns a rule that scans the nodes at most once.
func newStaleRule(v View) staleRule {
	return sync.OnceValue(func() bool { return keepsStaleNodes(v) })
}

// keeps reports whether a node, which may be nil, stays in the mesh without a session.
func (r staleRule) keeps(n *clusterpb.Node) bool { return stalepeer.IsGuarded(n, r) }

// isInMesh reports whether a node, which may be nil, is a peer of the other nodes.
func (r staleRule) isInMesh(n *clusterpb.Node) bool {
	return n != nil && (!lifecycle.Down(n) || r.keeps(n))
}

// isRetired reports whether the other nodes must cut a task off, because its node n cannot be requested to stop it.
func isRetired(t *clusterpb.Task, n *clusterpb.Node) bool {
	return lifecycle.Down(n) && t.GetDesired() > lifecycle.Running && !lifecycle.Ended(t.GetStatus().GetState())
}

// markStale completes the entry of a peer that may have no session.
func markStale(v View, stale staleRule, n *clusterpb.Node, p *dispatchpb.Peer) {
	if lifecycle.Connected(n) || !stale.keeps(n) {
		return
	}
	p.StaleSince = n.GetStatus().GetStaleSince()
	if !lifecycle.Down(n) {
		return
	}
	// The node drops the frames of tasks that it has not received, so tasks reach its host addresses outside the tunnel.
	p.Down, p.Found = true, nil
	for t := range v.TasksOn(n.GetId()) {
		if isRetired(t, n) {
			p.Retired = append(p.GetRetired(), network.Addresses(t.GetAttachments())...)
		}
	}
	slices.Sort(p.GetRetired())
}

// onLiveNodes returns the endpoints that are not on a down node. It modifies the list.
func onLiveNodes(v View, endpoints []*dispatchpb.MeshEndpoint) []*dispatchpb.MeshEndpoint {
	return slices.DeleteFunc(endpoints, func(e *dispatchpb.MeshEndpoint) bool {
		n, ok := v.Node(e.GetNodeId())
		return ok && lifecycle.Down(n)
	})
}

// later returns the later of two times, each of which may be nil.
func later(a, b *timestamppb.Timestamp) *timestamppb.Timestamp {
	if b.AsTime().After(a.AsTime()) {
		return b
	}
	return a
}
