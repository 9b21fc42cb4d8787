package image

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// Given reports whether a user gave the image to the cluster on the node that
// holds it. Other nodes have copies at most, which do not say what a name stands
// for.
func Given(i *clusterpb.NodeImage) bool { return i.GetLoaded() && i.GetTaggedAt() > 0 }

// HasTag reports whether a name under which a node holds an image is a tag, and not only
// REPOSITORY@DIGEST. One that cannot be read counts as a tag.
func HasTag(name string) bool {
	r, err := Parse(name)
	return err != nil || r.Tag != ""
}
