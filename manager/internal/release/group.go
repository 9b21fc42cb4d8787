package release

import (
	"cmp"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/image/imageupdate"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// imageSets finds the services whose main containers share a tag, a digest or a build. It maps each service's ID to a name
// that is the same for all of them.
func imageSets(services []*clusterpb.Service, builds map[string]string) map[string]string {
	parents := make(map[string]string)
	root := func(name string) string {
		for parents[name] != "" {
			name = parents[name]
		}
		return name
	}
	owners := make(map[[2]string]string)
	for _, svc := range services {
		name, main := svc.GetSpec().GetName(), mainImage(svc)
		for _, key := range [][2]string{{"tag", TagOf(main)}, {"digest", imageupdate.Digest(imageOf(svc))}, {"build", builds[name]}} {
			if key[1] == "" {
				continue
			}
			owners[key] = cmp.Or(owners[key], name)
			if a, b := root(owners[key]), root(name); a != b {
				parents[max(a, b)] = min(a, b)
			}
		}
	}
	sets := make(map[string]string)
	for _, svc := range services {
		sets[svc.GetId()] = root(svc.GetSpec().GetName())
	}
	return sets
}

func mainImage(svc *clusterpb.Service) imageupdate.Image {
	return imageupdate.Find(svc, pod.Main(svc.GetSpec().GetTask()).GetImage())
}

// imageOf returns the image of a service's main container, with its digest if it has one.
func imageOf(svc *clusterpb.Service) string {
	return pod.Image(svc.GetSpec().GetTask(), svc.GetImages())
}

func imageIn(r *clusterpb.SpecRecord) string { return pod.Image(r.GetSpec().GetTask(), r.GetImages()) }

// Group marks the services that share an image and get a new version in a deploy, so that they are rolled back together.
// after is the state after the deploy, and builds is as in ApplyRequest.
func Group(c *raftpb.ChangeStack, before, after *state.State, builds map[string]string) {
	if !feature.OrderedDeploys.In(before.Cluster()) {
		return
	}
	sets := imageSets(state.StackServices(after, c.GetName()), builds)
	moved := make(map[string][]*raftpb.PutService)
	for _, put := range c.GetServices() {
		old, existed := before.Service(put.GetId())
		svc, _ := after.Service(put.GetId())
		if existed && svc.GetSpecVersion() != old.GetSpecVersion() {
			moved[sets[put.GetId()]] = append(moved[sets[put.GetId()]], put)
		}
	}
	for name, puts := range moved {
		if len(puts) < 2 {
			continue
		}
		for _, put := range puts {
			put.ImageGroup = name
		}
	}
}
