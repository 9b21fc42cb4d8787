// Package stalepeer decides whether the nodes protect themselves from the outdated tables of a peer without a session.
// See "Stale nodes" in ingress/DESIGN.md.
package stalepeer

import (
	"iter"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// AllHandle reports whether all nodes that receive the mesh can handle stale peers. Descriptions state that only from
// format 7.
func AllHandle(nodes iter.Seq[*clusterpb.Node]) bool {
	for n := range nodes {
		if d := n.GetDescription(); d.GetDataAddr() != "" && !d.GetHandlesStalePeers() && !lifecycle.Down(n) {
			return false
		}
	}
	return true
}

// IsGuarded reports whether a node, which may be nil, stays in the mesh without a session, and is kept from newer
// addresses. allHandle returns the result of [AllHandle]. The node itself must handle stale peers too. That proves that
// every address has an allocation time if it is newer than the node's tables.
func IsGuarded(n *clusterpb.Node, allHandle func() bool) bool {
	return n.GetDescription().GetHandlesStalePeers() && allHandle()
}
