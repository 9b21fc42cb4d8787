package derive

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	"github.com/muster/muster/proto/image"
)

// maxInventoryEvents limits the events for one report of images and volumes. The node controls
// these lists, and one report must not evict all history from the journal.
const maxInventoryEvents = 50

// inventoryEvents adds events for volumes and images that were added to or removed from a node.
func inventoryEvents(d *diff, old, now *clusterpb.Node) {
	var count uint32
	add := func(s subject, action string) {
		if count++; count <= maxInventoryEvents {
			s.nodeID = now.GetId()
			d.add(s, action, "", nil)
		}
	}
	volumeChanges(old, now, add)
	standbyEvents(d, old, now)
	imageChanges(old.GetImages(), now.GetImages(), add)
	if count > maxInventoryEvents {
		d.add(nodeSubject(now), event.Drop, "too many images and volumes changed at once", attributes{"count": number(count - maxInventoryEvents)})
	}
}

func volumeChanges(old, now *clusterpb.Node, add func(subject, string)) {
	name := func(v *clusterpb.NodeVolume) string { return v.GetSpec().GetName() }
	isIncoming := func(v *clusterpb.NodeVolume) bool { return v.GetTransfer() != nil }
	was, is := slices.DeleteFunc(slices.Clone(old.GetVolumes()), isIncoming), slices.DeleteFunc(slices.Clone(now.GetVolumes()), isIncoming)
	for _, v := range missing(is, was, name) {
		add(volumeSubject(v.GetSpec()), event.Create)
	}
	for _, v := range missing(was, is, name) {
		add(volumeSubject(v.GetSpec()), event.Destroy)
	}
}

func imageChanges(old, now []*clusterpb.NodeImage, add func(subject, string)) {
	key := func(i *clusterpb.NodeImage) string { return i.GetName() + "@" + i.GetDigest() }
	gone := missing(old, now, key)
	deleted := missing(gone, now, (*clusterpb.NodeImage).GetDigest)
	for _, i := range missing(gone, deleted, key) {
		add(imageSubject(i), "untag")
	}
	for _, i := range deleted {
		add(imageSubject(i), "delete")
	}
	for _, i := range missing(now, old, key) {
		if image.Given(i) {
			add(imageSubject(i), "load")
		} else {
			add(imageSubject(i), "pull")
		}
	}
}

func imageSubject(i *clusterpb.NodeImage) subject {
	return subject{kind: event.Image, id: i.GetDigest(), name: image.Familiar(i.GetName())}
}
