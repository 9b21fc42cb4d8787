package plan

import (
	"cmp"
	"maps"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/raftstore/state"
)

// ImageUsers returns the sorted, unique names of the services that need an image. A service needs
// it if its spec, its history or an unfinished task references the digest or one of the names. If only a revision
// references the image, the service may no longer exist, so its name is followed by that reason.
func ImageUsers(v View, digest string, names []string) (users []string) {
	called := make(map[string]string) // service names by ID; includes removed services that still have tasks
	for t := range v.Tasks() {
		called[t.GetServiceId()] = t.GetServiceName()
	}
	for svc := range v.Services() {
		called[svc.GetId()] = svc.GetSpec().GetName()
	}
	matches := func(n string) bool { return n == digest || slices.Contains(names, n) }
	for id, name := range called {
		if slices.ContainsFunc(imagesReferencedBy(v, id), matches) {
			users = append(users, name)
		}
	}
	for _, key := range revisionKeys(v) {
		for _, r := range revisionImages(v, key) {
			if matches(r.image) && !slices.Contains(users, r.service) {
				users = append(users, r.service+" (in an earlier revision of "+r.stack+")")
			}
		}
	}
	slices.Sort(users)
	return slices.Compact(users)
}

// GivenElsewhere reports whether a user supplied the image to other nodes but not to the node nodeID. If so,
// any copy on that node is only a replica.
func GivenElsewhere(v View, nodeID, digest string) bool {
	elsewhere := orphanedImages(v)[digest]
	for node := range v.Nodes() {
		for _, img := range node.GetImages() {
			if img.GetDigest() != digest || !image.Given(img) {
				continue
			}
			if node.GetId() == nodeID {
				return false
			}
			elsewhere = true
		}
	}
	return elsewhere
}

// orphanedImages returns the digests of the tags that were built or loaded on a node that has since been removed. Only
// replicas of these images remain, and the tags still resolve to them.
func orphanedImages(v View) map[string]bool {
	digests := make(map[string]bool)
	for tag := range state.ImageTags(stateOf(v)) {
		if _, exists := v.Node(tag.GetNodeId()); !exists {
			digests[tag.GetImage().GetDigest()] = true
		}
	}
	return digests
}

// NamedImages returns the digests of the images that services need. The set includes every image for which [ImageUsers]
// returns a service.
func NamedImages(v View) map[string]bool {
	services := make(map[string]struct{})
	for t := range v.Tasks() {
		services[t.GetServiceId()] = struct{}{}
	}
	for svc := range v.Services() {
		services[svc.GetId()] = struct{}{}
	}
	for _, key := range revisionKeys(v) {
		services[key] = struct{}{}
	}
	n := new(referencedImages).next(v, services)
	digests := make(map[string]bool)
	for digest := range n.count.All() { // includes images that no node has reported yet
		digests[digest] = true
	}
	for digest, s := range takeInventory(v, n) {
		if s.named {
			digests[digest] = true
		}
	}
	return digests
}

// LocalImages returns the built and loaded images that services need, and that may therefore be in no registry. The
// result has one entry per digest, ordered by name.
func LocalImages(v View) []*clusterpb.NodeImage {
	named, best := NamedImages(v), make(map[string]*clusterpb.NodeImage)
	for node := range v.Nodes() {
		for _, img := range node.GetImages() {
			if other := best[img.GetDigest()]; img.GetLoaded() && named[img.GetDigest()] && (other == nil || isBetterName(img.GetName(), other.GetName())) {
				best[img.GetDigest()] = img
			}
		}
	}
	return slices.SortedFunc(maps.Values(best), func(a, b *clusterpb.NodeImage) int {
		return cmp.Or(cmp.Compare(a.GetName(), b.GetName()), cmp.Compare(a.GetDigest(), b.GetDigest()))
	})
}
