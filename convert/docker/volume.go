package docker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	mobyvolume "github.com/moby/moby/api/types/volume"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

// Volume is a named volume. Nodes are the nodes with a copy, most recently used first. Services are
// the services that mount it.
type Volume struct {
	mobyvolume.Volume
	Nodes    []string
	Services []string
}

// VolumeOf returns a volume in Docker's shape.
func VolumeOf(v *controlpb.VolumeView) Volume {
	s := v.GetVolume().GetSpec()
	out := Volume{
		Volume: mobyvolume.Volume{
			Name: s.GetName(), Driver: VolumeDriver, Scope: ScopeLocal, Labels: labels(s.GetLabels()), Options: labels(s.GetOptions()),
			CreatedAt: v.GetVolume().GetCreatedAt().AsTime().Format(time.RFC3339), ClusterVolume: clusterVolume(v.GetVolume()),
		},
		Nodes: []string{}, Services: append([]string{}, v.GetServices()...),
	}
	for _, h := range v.GetHolders() {
		out.Nodes = append(out.Nodes, h.GetHostname())
	}
	return out
}

func clusterVolume(v *clusterpb.Volume) *mobyvolume.ClusterVolume {
	p := v.GetPolicy()
	out := &mobyvolume.ClusterVolume{ID: v.GetId(), Spec: mobyvolume.ClusterVolumeSpec{
		Group:        p.GetGroup(),
		Availability: mobyvolume.Availability(volume.Word(volume.Availability(v))),
		AccessMode: &mobyvolume.AccessMode{
			Scope:       mobyvolume.Scope(volume.Word(p.GetScope())),
			Sharing:     cmp.Or(mobyvolume.SharingMode(volume.Word(p.GetSharing())), mobyvolume.SharingAll),
			MountVolume: &mobyvolume.TypeMount{},
		},
		AccessibilityRequirements: &mobyvolume.TopologyRequirement{Requisite: topologies(p.GetRequired()), Preferred: topologies(p.GetPreferred())},
		CapacityRange:             &mobyvolume.CapacityRange{RequiredBytes: p.GetRequiredBytes(), LimitBytes: volume.Limit(v.GetSpec())},
	}}
	out.Version.Index, out.CreatedAt, out.UpdatedAt = v.GetVersion(), v.GetCreatedAt().AsTime(), cmp.Or(v.GetUpdatedAt(), v.GetCreatedAt()).AsTime()
	for _, key := range slices.Sorted(maps.Keys(p.GetSecrets())) {
		out.Spec.Secrets = append(out.Spec.Secrets, mobyvolume.Secret{Key: key, Secret: p.GetSecrets()[key]})
	}
	return out
}

func topologies(list []*clusterpb.Topology) (out []mobyvolume.Topology) {
	for _, t := range list {
		out = append(out, mobyvolume.Topology{Segments: t.GetLabels()})
	}
	return out
}
