package plan

import (
	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// Members holds the objects that carry a stack's label and are not retired (scheduled for removal). Each list is sorted
// by name.
type Members struct {
	services []*clusterpb.Service
	networks []*clusterpb.Network
	files    []*clusterpb.File
	volumes  []*clusterpb.Volume
}

// MembersOf returns the members of the stack with that name.
func MembersOf(st *state.State, name string) Members {
	record, _ := state.Stack(st, name)
	isMember := func(owner string, k key, o object) bool {
		return owner == name && !stack.Contains(record.GetRetired(), k.kind, o.GetId())
	}
	m := Members{services: state.StackServices(st, name)}
	for n := range st.Networks() {
		if isMember(stack.Of(n.GetSpec()), networkKey(n.GetSpec()), n) && !n.GetSpec().GetIngress() {
			m.networks = append(m.networks, n)
		}
	}
	for _, kind := range []clusterpb.FileKind{file.Secret, file.Config} {
		for f := range st.Files(kind) {
			if isMember(stack.Of(f.GetSpec()), fileKey(f.GetSpec()), f) {
				m.files = append(m.files, f)
			}
		}
	}
	for _, candidate := range volumeapi.Names(st, func(s *clusterpb.VolumeSpec) bool { return stack.Of(s) == name }) {
		if v := volumeapi.Named(st, candidate); isMember(stack.Of(v.GetSpec()), volumeKey(v.GetSpec()), v) && !v.GetRemoved() {
			m.volumes = append(m.volumes, v)
		}
	}
	sortBy(m.networks, networkKey)
	sortBy(m.files, fileKey)
	return m
}

// Declaration returns an object set that declares the members in their current state, without the
// content of secrets and configs. The specs are not copied. A volume is included only if a mount
// references its literal name, so volumes created from a template are omitted.
func (m Members) Declaration() *clusterpb.ObjectSet {
	set, mounted := &clusterpb.ObjectSet{}, m.mounted()
	for _, svc := range m.services {
		set.Services = append(set.Services, declareService(svc))
	}
	for _, n := range m.networks {
		set.Networks = append(set.Networks, n.GetSpec())
	}
	for _, f := range m.files {
		set.Files = append(set.Files, &clusterpb.DeclaredFile{Spec: f.GetSpec()})
	}
	for _, v := range m.volumes {
		if mounted[v.GetId()] != nil {
			set.Volumes = append(set.Volumes, &clusterpb.DeclaredVolume{Spec: v.GetSpec(), Policy: v.GetPolicy()})
		}
	}
	return set
}

// mounted returns the volumes that the services mount, by name. Each volume is described by the options of its mount.
func (m Members) mounted() map[string]*clusterpb.VolumeSpec {
	specs := make(map[string]*clusterpb.VolumeSpec)
	for _, svc := range m.services {
		for _, c := range svc.GetSpec().GetTask().GetContainers() {
			for _, mount := range c.GetMounts() {
				v := mount.GetVolume().GetVolume()
				specs[v.GetName()] = v
			}
		}
	}
	return specs
}

func declareService(svc *clusterpb.Service) *clusterpb.DeclaredService {
	return &clusterpb.DeclaredService{Spec: svc.GetSpec(), Autoscale: autoscale.Policy(svc)}
}

// adoptionRevision returns revision 1 for a stack that another tool created. The revision records the existing
// objects, so that the first deploy with muster can be rolled back like any later deploy.
func adoptionRevision(m Members) *clusterpb.StackRevision {
	r := &clusterpb.StackRevision{Number: 1, Cause: clusterpb.StackRevision_CAUSE_TAKEOVER, Objects: m.Declaration(), Images: imagesOf(m.services)}
	for _, s := range r.GetObjects().GetServices() {
		s.Autoscale = nil // an existing autoscaling policy was set manually, not declared
	}
	for _, f := range m.files {
		r.Files = append(r.Files, state.ResolveFile(f))
	}
	return r
}

func imagesOf(services []*clusterpb.Service) map[string]*clusterpb.ResolvedImages {
	images := make(map[string]*clusterpb.ResolvedImages)
	for _, svc := range services {
		images[svc.GetSpec().GetName()] = &clusterpb.ResolvedImages{Images: svc.GetImages()}
	}
	return images
}
