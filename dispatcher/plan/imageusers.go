package plan

import (
	"slices"

	"github.com/muster/muster/proto/image"
)

// ImageUsers returns the sorted, unique names of the services that need an image. A service needs
// it if its spec, its history or an unfinished task references the digest or one of the names.
func ImageUsers(v View, digest string, names []string) (users []string) {
	called := make(map[string]string) // service names by ID; includes removed services that still have tasks
	for t := range v.Tasks() {
		called[t.GetServiceId()] = t.GetServiceName()
	}
	for svc := range v.Services() {
		called[svc.GetId()] = svc.GetSpec().GetName()
	}
	for id, name := range called {
		if slices.ContainsFunc(imagesReferencedBy(v, id), func(n string) bool { return n == digest || slices.Contains(names, n) }) {
			users = append(users, name)
		}
	}
	slices.Sort(users)
	return slices.Compact(users)
}

// GivenElsewhere reports whether a user supplied the image to other nodes but not to the node nodeID. If so,
// any copy on that node is only a replica.
func GivenElsewhere(v View, nodeID, digest string) bool {
	elsewhere := false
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
