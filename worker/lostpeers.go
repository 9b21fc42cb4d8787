package worker

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/muster/muster/ingress"
)

// lostPeerDrain is how long open connections may still use the tasks of a down node after those have left the mesh. The
// time is short, because it also delays the reset of connections if the host is really dead.
const lostPeerDrain = time.Second

// lostPeers keeps the routes to the tasks that a down node has just lost: because they were replaced, because the node is
// silent, or because the managers omit down nodes. If the tasks still run, their in-flight requests can finish. The
// tasks get no new connections, because they are no longer endpoints.
type lostPeers struct {
	last     []ingress.Node // the peers of the previous ingress.Want, except the draining nodes
	draining []lostPeer
}

type lostPeer struct {
	ingress.Node

	until time.Time
}

// retain adds the draining nodes to w, which was computed from h. It calls the "expired" callback when a drain ends. A
// node loses its access immediately if it is removed from the cluster, or if w uses the node's index or one of its
// addresses again.
func (l *lostPeers) retain(w *ingress.Want, h *desiredState, expired func()) {
	now := time.Now()
	for _, n := range l.last {
		isDraining := slices.ContainsFunc(l.draining, func(p lostPeer) bool { return p.ID == n.ID })
		if !isDraining && (h.peers[n.ID] == nil || h.peers[n.ID].GetDown() && losesTasks(n, w)) {
			l.draining = append(l.draining, lostPeer{n, now.Add(lostPeerDrain)})
			time.AfterFunc(lostPeerDrain, expired)
		}
	}
	if l.last = w.Nodes; len(l.draining) == 0 {
		return
	}
	owners := addrOwners(w)
	l.draining = slices.DeleteFunc(l.draining, func(p lostPeer) bool {
		hasReturned := h.peers[p.ID] != nil && !h.peers[p.ID].GetDown()
		return !now.Before(p.until) || hasReturned || slices.Contains(h.settings.GetRemovedNodes(), p.ID) ||
			slices.ContainsFunc(w.Nodes, func(n ingress.Node) bool { return n.Index == p.Index && n.ID != p.ID }) ||
			slices.ContainsFunc(addrsOf(p.Node), func(a netip.Addr) bool { return owners[a] != "" && owners[a] != p.ID })
	})
	w.Nodes = slices.Clone(w.Nodes)
	for _, p := range l.draining {
		if i, isListed := indexOf(w.Nodes, p.ID); isListed {
			w.Nodes[i].Attachments, w.Nodes[i].Blocks, w.Nodes[i].Retired = p.Attachments, p.Blocks, p.Retired
		} else {
			w.Nodes = slices.Insert(w.Nodes, i, p.Node)
		}
	}
}

// indexOf searches nodes that are sorted by ID.
func indexOf(nodes []ingress.Node, id string) (i int, found bool) {
	return slices.BinarySearchFunc(nodes, id, func(n ingress.Node, id string) int { return cmp.Compare(n.ID, id) })
}

// losesTasks reports whether w has retired or omits tasks of a node, given the node's previous version.
func losesTasks(before ingress.Node, w *ingress.Want) bool {
	i, isListed := indexOf(w.Nodes, before.ID)
	return isListed && !before.Silent && (w.Nodes[i].Silent || len(w.Nodes[i].Retired) > len(before.Retired))
}

// addrOwners returns the addresses of all nodes and tasks in w, with the IDs of their nodes.
func addrOwners(w *ingress.Want) map[netip.Addr]string {
	self := w.Self
	for _, t := range w.Tasks {
		self.Attachments = append(self.Attachments, t.Attachments...)
	}
	owners := make(map[netip.Addr]string)
	for _, n := range append(slices.Clip(w.Nodes), self) {
		for _, a := range addrsOf(n) {
			owners[a] = n.ID
		}
	}
	return owners
}

func addrsOf(n ingress.Node) []netip.Addr {
	addrs := append([]netip.Addr{n.Underlay}, n.Found...)
	for _, a := range n.Attachments {
		addrs = append(addrs, a.Addrs...)
	}
	return addrs
}
