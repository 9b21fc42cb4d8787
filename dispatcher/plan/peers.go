package plan

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
)

func (m *mesh) nextPeers(v View, stale staleRule, b blocks, nodes map[string]struct{}) (peers map[string]*dispatchpb.Peer, changed bool) {
	peers = m.peers
	for id := range nodes {
		p := m.peerOf(v, stale, b, id)
		if samePeer(peers[id], p) {
			continue
		}
		if !changed {
			peers, changed = maps.Clone(peers), true
		}
		if p == nil {
			delete(peers, id)
		} else {
			peers[id] = p
		}
	}
	return peers, changed
}

func samePeer(a, b *dispatchpb.Peer) bool {
	return (a == nil) == (b == nil) && proto.Equal(a, b)
}

// peerOf returns the node as its peers should see it. It returns nil if the node is not part of the
// overlay: it is removed, has not reported its address, or is down in a cluster with older nodes.
func (m *mesh) peerOf(v View, stale staleRule, b blocks, id string) *dispatchpb.Peer {
	n, _ := v.Node(id)
	if !stale.isInMesh(n) || n.GetDescription().GetDataAddr() == "" {
		return nil
	}
	p := &dispatchpb.Peer{
		Id:          id,
		Index:       n.GetIndex(),
		DataAddr:    n.GetDescription().GetDataAddr(),
		ControlAddr: n.GetDescription().GetControlAddr(),
		GossipAddr:  n.GetDescription().GetGossipAddr(),
		Hostname:    n.GetDescription().GetHostname(),
		Addresses:   n.GetDescription().GetAddresses(),

		WireguardKey: n.GetDescription().GetWireguardKey(),
		Found:        n.GetFound(),
		Blocks:       b.of(n),

		ReflectsProbes: n.GetDescription().GetReflectsProbes(),
		NatAddr:        natAddrOf(n),
	}
	// A task stays listed when its service's last route is removed. Otherwise nodes would drop the task's open
	// connections.
	p.Attachments = attachmentsOn(v, n, func(t *clusterpb.Task) bool {
		return isRetired(t, n) || b.covers(p, t) && !isExposed(v, t) && !isListed(m.peers[id], t)
	})
	markStale(v, stale, n, p)
	return p
}

// attachmentsOn returns the addresses of a node's unfinished tasks and standalone containers in each network, sorted.
// It skips the tasks for which omit returns true.
func attachmentsOn(v View, n *clusterpb.Node, omit func(*clusterpb.Task) bool) (list []*clusterpb.Attachment) {
	byNetwork := make(map[string][]string)
	for _, e := range n.GetEndpoints() {
		byNetwork[e.GetNetworkId()] = append(byNetwork[e.GetNetworkId()], e.GetAddresses()...)
	}
	for t := range v.TasksOn(n.GetId()) {
		if lifecycle.Ended(t.GetStatus().GetState()) || omit(t) {
			continue
		}
		for _, a := range t.GetAttachments() {
			byNetwork[a.GetNetworkId()] = append(byNetwork[a.GetNetworkId()], a.GetAddresses()...)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byNetwork)) {
		slices.Sort(byNetwork[id])
		list = append(list, &clusterpb.Attachment{NetworkId: id, Addresses: byNetwork[id]})
	}
	return list
}
