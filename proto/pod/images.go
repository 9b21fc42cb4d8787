package pod

import (
	"iter"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Images yields each image that a task's spec names, including mounted images, with its registry
// credential.
func Images(t *clusterpb.TaskSpec) iter.Seq2[string, string] {
	return func(yield func(name, auth string) bool) {
		for _, c := range t.GetContainers() {
			if !yield(c.GetImage(), c.GetRegistryAuth()) {
				return
			}
			for _, m := range c.GetMounts() {
				if name := m.GetImage().GetImage(); name != "" && !yield(name, c.GetRegistryAuth()) {
					return
				}
			}
		}
	}
}

// Resolved returns the resolution of a spec's image, or nil if it was not resolved.
func Resolved(resolved []*clusterpb.ResolvedImage, image string) *clusterpb.ResolvedImage {
	at := slices.IndexFunc(resolved, func(r *clusterpb.ResolvedImage) bool { return r.GetImage() == image })
	if at < 0 {
		return nil
	}
	return resolved[at]
}

// ReferenceTo returns the name in a task's spec that is pinned to a node's image, or "".
func ReferenceTo(i *clusterpb.NodeImage, t *clusterpb.TaskSpec, resolved []*clusterpb.ResolvedImage) string {
	for name := range Images(t) {
		if strings.HasSuffix(Pinned(resolved, name), "@"+i.GetDigest()) {
			return name
		}
	}
	return ""
}

// Pinned returns the reference that nodes pull for a spec's image: the reference with its digest,
// or the image unchanged if it was not resolved.
func Pinned(resolved []*clusterpb.ResolvedImage, image string) string {
	if r := Resolved(resolved, image); r != nil {
		return r.GetPinned()
	}
	return image
}
