package state

import (
	"iter"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// KindVolumeRestriction is the kind of the records of volumes' restricted writers. A record's ID is the volume's name.
const KindVolumeRestriction Kind = "volume_restriction"

func volumeRestrictionKind() *kind[*clusterpb.VolumeRestriction] {
	return &kind[*clusterpb.VolumeRestriction]{
		name: KindVolumeRestriction,
		key:  (*clusterpb.VolumeRestriction).GetName,
		item: func(r *clusterpb.VolumeRestriction) *raftpb.SnapshotItem {
			return &raftpb.SnapshotItem{Kind: &raftpb.SnapshotItem_VolumeRestriction{VolumeRestriction: r}}
		},
		object: (*raftpb.SnapshotItem).GetVolumeRestriction,
	}
}

// VolumeRestriction returns the restriction of the named volume.
func VolumeRestriction(s *State, name string) (*clusterpb.VolumeRestriction, bool) {
	return objectsOf(s).restrictions.get(name)
}

// VolumeRestrictions yields all restrictions, ordered by name.
func VolumeRestrictions(s *State) iter.Seq[*clusterpb.VolumeRestriction] {
	return objectsOf(s).restrictions.all()
}

// PutVolumeRestriction stores a restriction that has the version of the stored one.
func PutVolumeRestriction(r *clusterpb.VolumeRestriction) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_PutVolumeRestriction{PutVolumeRestriction: &raftpb.PutVolumeRestriction{Restriction: r}}}
}

// DeleteVolumeRestriction deletes a restriction, unless it has changed.
func DeleteVolumeRestriction(r *clusterpb.VolumeRestriction) *raftpb.Change {
	c := PutVolumeRestriction(r)
	c.GetPutVolumeRestriction().Remove = true
	return c
}

func (tx *tx) putVolumeRestriction(c *raftpb.PutVolumeRestriction) error {
	r := c.GetRestriction()
	old, exists := tx.restrictions.get(r.GetName())
	switch {
	case r.GetName() == "":
		return reject(invalid, "a restriction needs the name of a volume")
	case old.GetVersion() != r.GetVersion():
		return reject(conflict, "the restriction of volume %s was changed meanwhile", r.GetName())
	case !c.GetRemove():
		tx.setRestrictedWriters(r.GetName(), r.GetWriters())
	case exists:
		remove(tx, &tx.restrictions, old)
	}
	return nil
}

func (tx *tx) setRestrictedWriters(name string, writers []*clusterpb.RestrictedWriter) {
	set(tx, &tx.restrictions, &clusterpb.VolumeRestriction{Name: name, Version: tx.index, Writers: writers})
}
