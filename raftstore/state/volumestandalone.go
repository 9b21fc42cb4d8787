package state

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/volume"
)

// followStandaloneCopies updates the records that stem from a node's standalone copies, when those copies are replaced
// or removed. Such a record has its copy's creation time, or none while there is no copy. An earlier time would count as
// the cluster's own definition, which exempts the volume from the rule that only admins may use it. The arguments are
// the old and the next version of the node. Call it after the node is changed in the state.
func (tx *tx) followStandaloneCopies(old, next *clusterpb.Node) {
	if !feature.StandaloneCopies.In(tx.cluster.one()) {
		return
	}
	for _, before := range old.GetVolumes() {
		name := before.GetSpec().GetName()
		recorded, ok := tx.Volume(name)
		if !ok || recorded.GetRemoved() || !before.GetStandalone() ||
			!proto.Equal(cmp.Or(recorded.GetCreatedAt(), before.GetCreatedAt()), before.GetCreatedAt()) {
			continue
		}
		current := volume.On(next, name)
		if current == nil {
			if holders := tx.volumeHolders(name); len(holders) > 0 {
				current = volume.On(holders[0], name)
			}
		}
		switch {
		case current == nil && !tx.outlivesCopies(recorded):
			remove(tx, &tx.volumes, recorded)
		case !proto.Equal(recorded.GetCreatedAt(), current.GetCreatedAt()):
			v := proto.CloneOf(recorded)
			v.CreatedAt = current.GetCreatedAt()
			tx.putVolume(v)
		}
	}
}

// outlivesCopies reports whether a record is still needed when no node has the volume. The data may have been lost
// instead of removed, so a standby must stay.
func (tx *tx) outlivesCopies(v *clusterpb.Volume) bool {
	return v.GetStandby() != nil || len(v.GetCopies()) > 0 || volume.Moving(v.GetMove()) || volume.Restoring(v) ||
		len(tx.VolumeUsers()[v.GetId()]) > 0
}
