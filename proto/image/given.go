package image

import (
	"cmp"
	"path"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Given reports whether a user loaded the image directly on this node. It is false for a copy that was
// replicated from another node. Such copies do not determine how an image name resolves.
func Given(i *clusterpb.NodeImage) bool { return i.GetLoaded() && i.GetTaggedAt() > 0 }

// HasTag reports whether the name of a node's image has a tag, rather than being only
// REPOSITORY@DIGEST. An invalid name counts as tagged.
func HasTag(name string) bool {
	r, err := Parse(name)
	return err != nil || r.Tag != ""
}

// TagOf returns REPOSITORY:TAG for a node's image, or "" if the image has no tag. It strips the digest with which
// nodes mark a deployer's tag.
func TagOf(i *clusterpb.NodeImage) string {
	if name, _, _ := strings.Cut(i.GetName(), "@"); strings.Contains(path.Base(name), ":") {
		return name
	}
	return ""
}

// Newer reports whether a user tagged a after b. The digest breaks ties, so that every manager gets the same result.
// Either image may be nil.
func Newer(a, b *clusterpb.NodeImage) bool {
	return cmp.Or(cmp.Compare(a.GetTaggedAt(), b.GetTaggedAt()), cmp.Compare(a.GetDigest(), b.GetDigest())) > 0
}
