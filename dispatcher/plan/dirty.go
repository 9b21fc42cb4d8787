package plan

import (
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// dirty is what may differ from the last plan.
type dirty struct {
	// nodes have other tasks; peers are others, or have other addresses on them;
	// services have other ports or endpoints.
	nodes, peers, services map[string]struct{}
	// images: another node may hold other images. settings: managers, keys,
	// networks or the cluster's own object changed.
	images, settings bool
}

// everything is what differs from a plan of nothing.
func everything(v View) dirty {
	d := dirty{nodes: map[string]struct{}{}, peers: map[string]struct{}{}, services: map[string]struct{}{}, images: true, settings: true}
	for n := range v.Nodes() {
		d.nodes[n.GetId()], d.peers[n.GetId()] = struct{}{}, struct{}{}
	}
	for s := range v.Services() {
		d.services[s.GetId()] = struct{}{}
	}
	for t := range v.Tasks() {
		// Tasks outlive their service.
		d.services[t.GetServiceId()] = struct{}{}
	}
	return d
}

// dirtyOf maps changed objects to what they concern.
func dirtyOf(refs map[state.Ref]struct{}, before, now View) dirty {
	d := dirty{nodes: map[string]struct{}{}, peers: map[string]struct{}{}, services: map[string]struct{}{}}
	for ref := range refs {
		switch ref.Kind {
		case state.KindTask:
			d.nodes[ref.Node] = struct{}{}
			d.services[ref.Owner] = struct{}{}
			if movesAddresses(before, now, ref.ID) {
				d.peers[ref.Node] = struct{}{}
			}
		case state.KindService:
			d.services[ref.ID] = struct{}{}
		case state.KindNode:
			d.node(ref.ID, before, now)
		case state.KindFile, state.KindFileContent: // nodes ask for those that their tasks have
		default: // what all nodes share
			d.settings = true
		}
	}
	delete(d.nodes, "") // of tasks that are not assigned yet
	delete(d.peers, "")
	return d
}

// movesAddresses reports whether what changed of a task concerns who has which
// addresses: most often it does not, and its node need not be gone through.
func movesAddresses(before, now View, taskID string) bool {
	b, _ := before.Task(taskID)
	t, _ := now.Task(taskID)
	return lifecycle.Ended(b.GetStatus().GetState()) != lifecycle.Ended(t.GetStatus().GetState()) ||
		!sameAttachments(b.GetAttachments(), t.GetAttachments())
}

// node looks closer at a node that changed: most often it is one that pulled
// an image, or was seen again, which concerns few others.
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
