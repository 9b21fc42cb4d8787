package state

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
)

// PutVolumeRestores starts or advances the restores of volumes. It fails with a conflict if one of them has changed.
func PutVolumeRestores(items ...*raftpb.PutVolumeRestores_Item) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutVolumeRestores{PutVolumeRestores: &raftpb.PutVolumeRestores{Items: items}}}
}

// SetDataRestore replaces the record of the restore of a cluster's data. r may be nil.
func SetDataRestore(r *clusterpb.DataRestore) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetDataRestore{SetDataRestore: &raftpb.SetDataRestore{Restore: r}}}
}

func (tx *tx) setDataRestore(r *clusterpb.DataRestore) error {
	old := tx.secrets.one()
	if old == nil {
		return noCluster()
	}
	next := shallow(old)
	next.DataRestore = r
	tx.setSecrets(next)
	return nil
}

func (tx *tx) putVolumeRestores(p *raftpb.PutVolumeRestores) error {
	for _, item := range p.GetItems() {
		if err := tx.putVolumeRestore(item); err != nil {
			return err
		}
	}
	return nil
}

func (tx *tx) putVolumeRestore(item *raftpb.PutVolumeRestores_Item) error {
	name, to := item.GetSpec().GetName(), item.GetTo()
	if to.GetCreates() && item.GetFrom() == nil {
		if err := tx.createVolume(&raftpb.CreateVolume{Spec: item.GetSpec(), Policy: item.GetPolicy()}); err != nil {
			return err
		}
	}
	v, err := tx.editVolume(name)
	if err != nil {
		return err
	}
	if !proto.Equal(v.GetRestore(), item.GetFrom()) {
		return reject(conflict, "the restore of volume %s has changed meanwhile", name)
	}
	v.Restore = to
	if volume.Restoring(v) && volume.Moving(v.GetMove()) {
		return reject(precondition, "volume %s is being moved", name)
	}
	tx.putVolume(v)
	if to.GetId() != item.GetFrom().GetId() || !volume.Restoring(v) {
		tx.setForeignRepository(name, item.GetForeign())
	}
	switch {
	case to.GetPhase() == volume.RestoreDone:
		return tx.chooseRestoredCopy(v)
	case to.GetPhase() == volume.RestoreCanceled && to.GetCreates() && !tx.existsOnAnyNode(name) && len(tx.VolumeUsers()[name]) == 0:
		return tx.markRemoved(name)
	}
	return nil
}

// setForeignRepository stores the source of a volume's restore. A nil source deletes the stored one, with its credentials.
func (tx *tx) setForeignRepository(name string, source *clusterpb.ForeignRepository) {
	old := tx.secrets.one()
	if source == nil && old.GetForeignRepositories()[name] == nil {
		return
	}
	next := shallow(old)
	next.ForeignRepositories = maps.Collect(maps.All(old.GetForeignRepositories()))
	delete(next.GetForeignRepositories(), name)
	if source != nil {
		next.ForeignRepositories[name] = source
	}
	tx.setSecrets(next)
}

// chooseRestoredCopy supersedes the other copies of a restored volume. If the copy is standalone, or if its services
// have a separate copy on each node, only the missing copies are superseded.
func (tx *tx) chooseRestoredCopy(old *clusterpb.Volume) error {
	name, nodeID := old.GetId(), old.GetRestore().GetNodeId()
	n, _ := tx.nodes.get(nodeID)
	if !tx.perNodeVolumes(n)[name] && !volume.On(n, name).GetStandalone() {
		return tx.chooseVolumeCopy(&raftpb.ChooseVolumeCopy{Name: name, NodeId: nodeID})
	}
	v := proto.CloneOf(old)
	v.Copies = slices.DeleteFunc(v.GetCopies(), presentOn(nodeID))
	for _, c := range v.GetCopies() {
		c.Superseded = true
	}
	tx.putVolume(v)
	return nil
}

// checkNotRestoring rejects a change that would compete with a restore.
func checkNotRestoring(v *clusterpb.Volume) error {
	if volume.Restoring(v) {
		return reject(precondition, `volume %s is being restored: wait, or run "muster backup restore --cancel %[1]s"`, v.GetId())
	}
	return nil
}

// revertRestore handles a restore that a recovered state lists as unfinished. The restore may have finished since, so
// repeating it could delete newer data. An automatic restore starts over, because it never replaces data.
func (tx *tx) revertRestore(old *clusterpb.Volume) {
	v := proto.CloneOf(old)
	if r := v.GetRestore(); r.GetAutomatic() {
		r.Phase = volume.RestorePending
	} else {
		r.Phase, r.Err, r.Obstacle = volume.RestoreCanceled, "the cluster was recovered", ""
		tx.setForeignRepository(v.GetId(), nil)
	}
	tx.putVolume(v)
}
