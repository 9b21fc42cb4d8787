package plan

import (
	"maps"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// referencedImages is the set of images that are referenced by services, their histories or their tasks. An
// image is identified by its digest, or by its full name if it is unresolved. The set is immutable.
type referencedImages struct {
	byService map[string][]string
	count     map[string]int // number of referencing services
}

// has reports whether the digest or the name is referenced.
func (n *referencedImages) has(name, digest string) bool {
	return n.count[digest] > 0 || n.count[name] > 0
}

// next returns the referenced images after the given services changed. It returns n if their
// references are unchanged.
func (n *referencedImages) next(v View, services map[string]struct{}) *referencedImages {
	news := make(map[string][]string)
	for id := range services {
		if now := imagesReferencedBy(v, id); !slices.Equal(now, n.byService[id]) {
			news[id] = now
		}
	}
	if len(news) == 0 {
		return n
	}
	next := &referencedImages{byService: maps.Clone(n.byService), count: maps.Clone(n.count)}
	if next.byService == nil {
		next.byService, next.count = make(map[string][]string), make(map[string]int)
	}
	for id, now := range news {
		next.replace(id, now)
	}
	return next
}

func (n *referencedImages) replace(id string, now []string) {
	for _, what := range n.byService[id] {
		if n.count[what]--; n.count[what] == 0 {
			delete(n.count, what)
		}
	}
	for _, what := range now {
		n.count[what]++
	}
	n.byService[id] = now
	if len(now) == 0 {
		delete(n.byService, id)
	}
}

// imagesReferencedBy returns the images that a service references, sorted.
func imagesReferencedBy(v View, id string) []string {
	refs := make(map[string]struct{})
	add := func(spec *clusterpb.TaskSpec, resolved []*clusterpb.ResolvedImage) {
		for name := range pod.Images(spec) {
			refs[pod.Pinned(resolved, name)] = struct{}{}
		}
	}
	if svc, ok := v.Service(id); ok {
		add(svc.GetSpec().GetTask(), svc.GetImages())
		for _, r := range svc.GetHistory() {
			add(r.GetSpec().GetTask(), r.GetImages())
		}
	}
	for t := range v.TasksOf(id) {
		if !lifecycle.Ended(t.GetStatus().GetState()) {
			add(t.GetSpec(), t.GetImages())
		}
	}
	var list []string
	for ref := range refs {
		name, digest := nameAndDigest(ref)
		if digest != "" {
			name = digest
		}
		list = append(list, name)
	}
	slices.Sort(list)
	return slices.Compact(list)
}
