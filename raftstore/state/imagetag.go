package state

import (
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/image/imageupdate"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
)

// imageTagKind describes the records of built and loaded tags; see manager/resolver/DESIGN.md. They change only as a
// side effect of a rollback, or of a change of a node or of the format, so watchers get no separate notification.
func imageTagKind() *kind[*clusterpb.ImageTag] {
	return &kind[*clusterpb.ImageTag]{
		name: "image_tag",
		key:  (*clusterpb.ImageTag).GetName,
		item: func(t *clusterpb.ImageTag) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_ImageTag{ImageTag: t}}
		},
		object: (*raftpb.SnapshotItem).GetImageTag,
	}
}

// ImageTag returns the record of a full image name. There are no records before state format 4.
func ImageTag(s *State, name string) (*clusterpb.ImageTag, bool) {
	return objectsOf(s).imageTags.get(name)
}

// ImageTags yields the records that are not withdrawn, ordered by name.
func ImageTags(s *State) iter.Seq[*clusterpb.ImageTag] {
	return func(yield func(*clusterpb.ImageTag) bool) {
		for t := range objectsOf(s).imageTags.all() {
			if !t.GetWithdrawn() && !yield(t) {
				return
			}
		}
	}
}

func (tx *tx) setsImageTags(n *clusterpb.Node) bool {
	return n.GetRole() == clusterpb.NodeRole_NODE_ROLE_MANAGER && feature.ImageTags.In(tx.cluster.one())
}

// recordImageTags applies the differences between two image reports of a node. old may be nil.
func (tx *tx) recordImageTags(old, n *clusterpb.Node) {
	removed := imagesOnlyIn(old, n)
	for _, i := range removed {
		if t, ok := tx.imageTags.get(image.TagOf(i)); ok && t.GetNodeId() == n.GetId() {
			tx.setWithdrawn(t, true)
		}
	}
	for _, i := range imagesOnlyIn(n, old) {
		switch t, recorded := tx.imageTags.get(image.TagOf(i)); {
		case t.GetNodeId() == n.GetId() && proto.Equal(t.GetImage(), i): // the previous report was incomplete
			tx.setWithdrawn(t, false)
		case !tx.setsImageTags(n) || image.Newer(t.GetImage(), i):
		case image.Given(i):
			tx.putImageTag(n, i)
		case recorded: // pushed or pulled
			tx.setWithdrawn(t, true)
		}
	}
	if slices.ContainsFunc(removed, (*clusterpb.NodeImage).GetLoaded) {
		tx.pruneImageTags(n)
	}
}

// adoptImageTags records the tags of a promoted node, except for names that already resolve to another node's image.
func (tx *tx) adoptImageTags(n *clusterpb.Node) {
	if !tx.setsImageTags(n) {
		return
	}
	for _, i := range n.GetImages() {
		if t, recorded := tx.imageTags.get(image.TagOf(i)); image.Given(i) && (!recorded || t.GetWithdrawn() && image.Newer(i, t.GetImage())) {
			tx.putImageTag(n, i)
		}
	}
}

func (tx *tx) putImageTag(n *clusterpb.Node, i *clusterpb.NodeImage) {
	name := image.TagOf(i)
	if name == "" || strings.ContainsRune(name, 0) {
		return
	}
	t := &clusterpb.ImageTag{Name: name, Image: i, NodeId: n.GetId()}
	old, _ := tx.imageTags.get(name)
	// A report also changes if only the image's size does. No user has set the tag again then.
	if old.GetImage().GetDigest() == i.GetDigest() && old.GetImage().GetTaggedAt() == i.GetTaggedAt() {
		t.RolledBackIn = old.GetRolledBackIn()
	}
	tx.imageTags.put(t)
}

// recordRolledBackBuilds adds the stack of a service to the records of the images that a rollback takes from it. restored
// are its images after the rollback.
func (tx *tx) recordRolledBackBuilds(svc *clusterpb.Service, restored []*clusterpb.ResolvedImage) {
	owner := stack.Of(svc.GetSpec())
	if owner == "" || !feature.KeptBuilds.In(tx.cluster.one()) {
		return
	}
	for _, i := range svc.GetImages() {
		ref, _ := image.Parse(i.GetImage()) // the spec is valid
		t, recorded := tx.imageTags.get(ref.Name())
		digest := imageupdate.Digest(i.GetPinned())
		leavesBuild := recorded && t.GetImage().GetDigest() == digest && !slices.Contains(imageupdate.Digests(restored), digest)
		if leavesBuild && !slices.Contains(t.GetRolledBackIn(), owner) {
			t = shallow(t)
			t.RolledBackIn = append(slices.Clone(t.GetRolledBackIn()), owner)
			tx.imageTags.put(t)
		}
	}
}

func (tx *tx) setWithdrawn(t *clusterpb.ImageTag, withdrawn bool) {
	t = shallow(t)
	t.Withdrawn = withdrawn
	tx.imageTags.put(t)
}

// imagesOnlyIn returns the entries of a's report that are missing from b's report or differ there.
func imagesOnlyIn(a, b *clusterpb.Node) []*clusterpb.NodeImage {
	byName := make(map[string]*clusterpb.NodeImage, len(b.GetImages()))
	for _, i := range b.GetImages() {
		byName[i.GetName()] = i
	}
	return slices.DeleteFunc(slices.Clone(a.GetImages()), func(i *clusterpb.NodeImage) bool { return proto.Equal(i, byName[i.GetName()]) })
}

// pruneImageTags deletes the records that have no effect: they neither name an image that is stored or in use, nor
// supersede a node's tag. reporting, if not nil, is the next version of a node.
func (tx *tx) pruneImageTags(reporting *clusterpb.Node) {
	if tx.imageTags.len() == 0 {
		return
	}
	names, digests := make(map[string]bool), make(map[string]bool)
	for n := range tx.nodes.all() {
		if n.GetId() == reporting.GetId() {
			n = reporting
		}
		for _, i := range n.GetImages() {
			if i.GetLoaded() {
				names[image.TagOf(i)], digests[i.GetDigest()] = true, true
			}
		}
	}
	// A recovery can remove every node that has a service's image. The nodes then join again, in any order.
	for svc := range tx.services.all() {
		for _, i := range svc.GetImages() {
			_, digest, _ := strings.Cut(i.GetPinned(), "@")
			digests[digest] = true
		}
	}
	for _, t := range slices.Collect(tx.imageTags.all()) {
		if !names[t.GetName()] && (t.GetWithdrawn() || !digests[t.GetImage().GetDigest()]) {
			tx.imageTags.delete(t.GetName())
		}
	}
}
