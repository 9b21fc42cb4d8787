package plan

import (
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
)

// A node without a session is stale: its kernel still forwards traffic, with the tables that it last received. It stays
// in the mesh even when it is marked down, and its peers protect themselves from its outdated tables. See "Stale nodes"
// in ingress/DESIGN.md.

// keepsStaleNodes reports whether all nodes that receive the mesh can handle stale peers. Descriptions state that only
// from format 7.
func keepsStaleNodes(v View) bool {
	for n := range v.Nodes() {
		if d := n.GetDescription(); d.GetDataAddr() != "" && !d.GetHandlesStalePeers() && !lifecycle.Down(n) {
			return false
		}
	}
	return true
}

// staysWhileStale reports whether a node, which may be nil, stays in the mesh without a session. The node itself must
// handle stale peers too. That proves that every address has an allocation time if it is newer than the node's tables.
func staysWhileStale(v View, n *clusterpb.Node) bool {
	return n.GetDescription().GetHandlesStalePeers() && keepsStaleNodes(v)
}

// isInMesh reports whether a node, which may be nil, is a peer of the other nodes.
func isInMesh(v View, n *clusterpb.Node) bool {
	return n != nil && (!lifecycle.Down(n) || staysWhileStale(v, n))
}

// isRetired reports whether the other nodes must cut a task off, because its node n cannot be requested to stop it.
func isRetired(t *clusterpb.Task, n *clusterpb.Node) bool {
	return lifecycle.Down(n) && t.GetDesired() > lifecycle.Running && !lifecycle.Ended(t.GetStatus().GetState())
}

// markStale completes the entry of a peer that may have no session.
func markStale(v View, n *clusterpb.Node, p *dispatchpb.Peer) {
	if lifecycle.Connected(n) || !staysWhileStale(v, n) {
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
