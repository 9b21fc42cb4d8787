package plan

import (
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// dirty records the parts that may differ from the last plan.
type dirty struct {
	// nodes lists the nodes whose tasks changed. peers lists the nodes whose node object or task addresses changed.
	// services lists the services whose ports or endpoints changed, and the nodes whose standalone containers changed.
	// It also lists the balancers that changed or whose endpoints may have changed.
	nodes, peers, services map[string]struct{}
	// clients lists the services whose tasks may have other addresses or labels.
	clients map[string]struct{}
	// hosts lists the HTTP hosts whose routes, certificate or challenges changed.
	hosts []string
	// images is set if a node's images may have changed. settings is set if managers, keys, networks
	// or the cluster object changed.
	images, settings bool
}

// allDirty marks all parts dirty, for the first plan.
func allDirty(v View) dirty {
	d := dirty{nodes: map[string]struct{}{}, peers: map[string]struct{}{}, services: map[string]struct{}{}, images: true, settings: true}
	for n := range v.Nodes() {
		d.nodes[n.GetId()], d.peers[n.GetId()], d.services[n.GetId()] = struct{}{}, struct{}{}, struct{}{}
	}
	for s := range v.Services() {
		d.services[s.GetId()] = struct{}{}
	}
	for b := range state.Balancers(stateOf(v)) {
		d.services[b.GetId()] = struct{}{}
	}
	for t := range v.Tasks() {
		// Tasks outlive their service.
		d.services[t.GetServiceId()] = struct{}{}
	}
	return d
}

// dirtyOf maps changed objects to the parts of the plan that they affect.
func dirtyOf(refs map[state.Ref]struct{}, before, now View) dirty {
	d := dirty{nodes: map[string]struct{}{}, peers: map[string]struct{}{}, services: map[string]struct{}{}, clients: map[string]struct{}{}}
	for ref := range refs {
		switch ref.Kind {
		case state.KindTask:
			d.nodes[ref.Node] = struct{}{}
			d.services[ref.Owner] = struct{}{}
			if movesAddresses(before, now, ref.ID) {
				d.peers[ref.Node], d.clients[ref.Owner] = struct{}{}, struct{}{}
			}
		case state.KindService:
			d.services[ref.ID], d.clients[ref.ID] = struct{}{}, struct{}{}
		case state.KindBalancer:
			d.services[ref.ID] = struct{}{}
		case state.KindNode:
			d.node(ref.ID, before, now)
		case state.KindHost:
			d.hosts = append(d.hosts, ref.ID)
		case state.KindFile:
			d.hosts = append(d.hosts, hostsWith(now, ref.ID)...)
		case state.KindFileContent: // nodes fetch these for their tasks
		default: // state shared by all nodes
			d.settings = true
		}
	}
	delete(d.nodes, "") // tasks that are not assigned yet
	delete(d.peers, "")
	d.markSelecting(before, now)
	return d
}

// movesAddresses reports whether a task change affects which node has which addresses. Usually it
// does not, and the node's tasks need not be scanned.
func movesAddresses(before, now View, taskID string) bool {
	b, _ := before.Task(taskID)
	t, _ := now.Task(taskID)
	return lifecycle.Ended(b.GetStatus().GetState()) != lifecycle.Ended(t.GetStatus().GetState()) ||
		!sameAttachments(b.GetAttachments(), t.GetAttachments())
}

// node marks the parts of the plan that a node change affects. The most common changes, such as a pulled image or a new
// status with the same node state, affect few other nodes.
func (d *dirty) node(id string, before, now View) {
	d.nodes[id], d.peers[id] = struct{}{}, struct{}{}
	b, _ := before.Node(id)
	n, _ := now.Node(id)
	if b.GetStatus().GetState() != n.GetStatus().GetState() || !proto.Equal(b.GetDescription(), n.GetDescription()) {
		d.images, d.settings = true, true
	}
	if !sameImages(b.GetImages(), n.GetImages()) {
		d.images = true
	}
	if b.GetRole() != n.GetRole() || b.GetRaftAddr() != n.GetRaftAddr() || b.GetIndex() != n.GetIndex() {
		d.settings = true
	}
	if !slices.Equal(b.GetEndpoints(), n.GetEndpoints()) || len(n.GetEndpoints()) > 0 && lifecycle.Down(b) != lifecycle.Down(n) {
		d.services[id] = struct{}{}
	}
	if (b == nil) != (n == nil) || lifecycle.Down(b) != lifecycle.Down(n) {
		for _, v := range []View{before, now} {
			for t := range v.TasksOn(id) {
				d.services[t.GetServiceId()] = struct{}{}
			}
		}
	}
}

func sameImages(a, b []*clusterpb.NodeImage) bool {
	return slices.EqualFunc(a, b, func(a, b *clusterpb.NodeImage) bool { return proto.Equal(a, b) })
}
