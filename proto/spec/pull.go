package spec

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
)

// ImageToPull returns the reference under which a node fetches and stores an image that is written in a spec.
//
// If the spec's author chose the digest, the tag is dropped, because nothing has verified that the tag refers to that
// digest. A pull would point the tag at the pulled content, which would affect other services that use the tag.
func ImageToPull(resolved []*clusterpb.ResolvedImage, written string) string {
	if ref, err := image.Parse(written); err == nil && ref.IsPinned() {
		return ref.Exact()
	}
	return pod.Pinned(resolved, written)
}
