package plan

import (
	"cmp"
	"strings"

	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

// revisionKey identifies an object whose images are retained for a rollback: a stack, or the document of a Kubernetes
// workload's revision. Unlike a service ID, the key contains a slash.
func revisionKey(kind state.Kind, id string) string { return string(kind) + "/" + id }

// revisionKeys returns the keys of all such objects.
func revisionKeys(v View) (keys []string) {
	for record := range state.Stacks(stateOf(v)) {
		keys = append(keys, revisionKey(state.KindStack, record.GetId()))
		for d := range state.Documents(stateOf(v), record.GetId()) {
			if len(d.GetImages()) > 0 {
				keys = append(keys, revisionKey(state.KindDocument, d.GetId()))
			}
		}
	}
	return keys
}

// revisionImage is an image, by digest or else by full name, that a rollback would give to a service.
type revisionImage struct{ stack, service, image string }

// revisionImages returns the images of the object with that key. It returns nil for a service ID.
func revisionImages(v View, key string) (list []revisionImage) {
	switch kind, id, _ := strings.Cut(key, "/"); state.Kind(kind) {
	case state.KindStack:
		record, _ := state.Stack(stateOf(v), id)
		for _, r := range record.GetRevisions() {
			for _, s := range r.GetObjects().GetServices() {
				service := s.GetSpec().GetName()
				for name := range pod.Images(s.GetSpec().GetTask()) {
					list = append(list, revisionImage{id, service, digestOrName(pod.Pinned(r.GetImages()[service].GetImages(), name))})
				}
			}
		}
	case state.KindDocument:
		d, _ := state.Document(stateOf(v), id)
		for service, images := range d.GetImages() {
			for _, i := range images.GetImages() {
				list = append(list, revisionImage{d.GetStack(), service, digestOrName(cmp.Or(i.GetPinned(), i.GetImage()))})
			}
		}
	default:
	}
	return list
}
