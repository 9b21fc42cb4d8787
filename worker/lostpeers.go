package worker

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/muster/muster/ingress"
)

// lostPeerDrain is how long open connections may still use a node after it is marked down. The time is short, because
// it also delays the reset of connections if the host is really dead.
const lostPeerDrain = time.Second

// lostPeers keeps the routes to nodes that were just marked down. If only a node's daemon has died, the
// node's tasks keep running, and their in-flight requests can finish. The tasks get no new connections,
// because they are no longer endpoints.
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
		if h.peers[n.ID] == nil {
			l.draining = append(l.draining, lostPeer{n, now.Add(lostPeerDrain)})
			time.AfterFunc(lostPeerDrain, expired)
		}
	}
	if l.last = w.Nodes; len(l.draining) == 0 {
		return
	}
	used := usedAddrs(w)
	l.draining = slices.DeleteFunc(l.draining, func(p lostPeer) bool {
		return !now.Before(p.until) || slices.Contains(h.settings.GetRemovedNodes(), p.ID) ||
			slices.ContainsFunc(w.Nodes, func(n ingress.Node) bool { return n.Index == p.Index }) ||
			slices.ContainsFunc(addrsOf(p.Node), func(a netip.Addr) bool { return used[a] })
	})
	w.Nodes = slices.Clone(w.Nodes)
	for _, p := range l.draining {
		w.Nodes = append(w.Nodes, p.Node)
	}
	slices.SortFunc(w.Nodes, func(a, b ingress.Node) int { return cmp.Compare(a.ID, b.ID) })
}

// usedAddrs returns the addresses of all nodes and tasks in w.
func usedAddrs(w *ingress.Want) map[netip.Addr]bool {
	self := w.Self
	for _, t := range w.Tasks {
		self.Attachments = append(self.Attachments, t.Attachments...)
	}
	used := make(map[netip.Addr]bool)
	for _, n := range append(slices.Clip(w.Nodes), self) {
		for _, a := range addrsOf(n) {
			used[a] = true
		}
	}
	return used
}

func addrsOf(n ingress.Node) []netip.Addr {
	addrs := append([]netip.Addr{n.Underlay}, n.Found...)
	for _, a := range n.Attachments {
		addrs = append(addrs, a.Addrs...)
	}
	return addrs
}
