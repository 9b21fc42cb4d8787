package standalone

import (
	"context"
	"sync/atomic"

	"github.com/muster/muster/ingress"
)

// cluster is the data plane of the node's cluster, with its last desired state. Both are nil outside a cluster.
type cluster struct {
	plane atomic.Pointer[ingress.Plane]
	want  atomic.Pointer[ingress.Want]
}

// SetCluster must be called after each change of the data plane's desired state. Bridge networks then avoid the
// cluster's subnets and ports, and containers can join its attachable networks. SetCluster does not block.
func (h *Host) SetCluster(plane *ingress.Plane, want *ingress.Want) {
	h.cluster.plane.Store(plane)
	h.cluster.want.Store(want)
	h.bridges.Connector.Changed()
}

// LeaveCluster frees the subnets and ports of a cluster that the node has left, and disconnects the running containers
// from its networks.
func (h *Host) LeaveCluster(ctx context.Context) {
	h.cluster.want.Store(nil)
	h.cluster.plane.Store(nil)
	h.bridges.Connector.Leave(ctx)
	h.bridges.Connector.Changed()
}

// DeniesEgress reports whether the node's cluster is a rehearsal that blocks its containers from other hosts.
func (h *Host) DeniesEgress() bool {
	w := h.cluster.want.Load()
	return w != nil && w.DenyEgress
}
