package state

import (
	"slices"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

// maxFormerHolders limits ClusterSecrets.held_snapshots.
const maxFormerHolders = 256

// HeldSnapshots returns the held snapshots of all services, including removed ones. Some may have been deleted since.
func HeldSnapshots(s *State) []*clusterpb.HeldSnapshots {
	all := slices.Clone(s.Secrets().GetHeldSnapshots())
	for svc := range s.Services() {
		if len(svc.GetHeldSnapshots()) > 0 {
			all = append(all, objectsOf(s).heldBy(svc))
		}
	}
	return all
}

func (o *objects) heldBy(svc *clusterpb.Service) *clusterpb.HeldSnapshots {
	var volumes []string
	for t := range spec.NextTasks(svc, o.tasks.with(taskByService, svc.GetId()), o.nodes.all()) {
		n, _ := o.nodes.get(t.GetNodeId())
		volumes = append(volumes, spec.WritableVolumes(t, n)...)
	}
	slices.Sort(volumes)
	return &clusterpb.HeldSnapshots{Names: svc.GetHeldSnapshots(), Volumes: slices.Compact(volumes)}
}

// removeService removes a service. Its snapshots stay held, because its volumes outlive it.
func (tx *tx) removeService(svc *clusterpb.Service) {
	if len(svc.GetHeldSnapshots()) > 0 && feature.Releases.In(tx.cluster.one()) {
		next := shallow(tx.secrets.one())
		all := append(slices.Clone(next.GetHeldSnapshots()), tx.heldBy(svc))
		next.HeldSnapshots = all[max(0, len(all)-maxFormerHolders):]
		tx.setSecrets(next)
	}
	tx.recordRemovedService(svc)
	remove(tx, &tx.services, svc)
}
