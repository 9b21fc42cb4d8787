package image

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// Given reports whether a user loaded the image directly on this node. It is false for a copy that was
// replicated from another node. Such copies do not determine how an image name resolves.
func Given(i *clusterpb.NodeImage) bool { return i.GetLoaded() && i.GetTaggedAt() > 0 }

// HasTag reports whether the name of a node's image has a tag, rather than being only
// REPOSITORY@DIGEST. An invalid name counts as tagged.
func HasTag(name string) bool {
	r, err := Parse(name)
	return err != nil || r.Tag != ""
}
