package authz

import (
	"cmp"
	"maps"
	"slices"

	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

// restoreRequest authorizes the volumes that a request names, before an error can describe them.
func (s *Scope) restoreRequest(p access.Permission, r *controlpb.StartRestoreRequest) error {
	return cmp.Or(s.restoreSource(r.GetName(), r.GetForeign()), checkEach(slices.Sorted(maps.Keys(r.GetTargets())), func(source string) error {
		return cmp.Or(ifExists(s.restoreSource(source, r.GetForeign())), ifExists(s.volume(p, r.GetTargets()[source])))
	}))
}

// restoreStackRequest also authorizes the stacks that have owned the volume, because a comparison describes their secrets.
func (s *Scope) restoreStackRequest(p access.Permission, r *controlpb.RestoreStackRequest) error {
	set, _ := state.BackupSet(s.st, r.GetName())
	checkOwner := func(series *clusterpb.BackupSeries) error {
		return s.check(p, access.Stack(cmp.Or(series.GetLabels()[stack.Label], r.GetStack())))
	}
	return cmp.Or(s.check(p, access.Stack(r.GetStack())), s.restoreSource(r.GetName(), r.GetForeign()), checkEach(set.GetSeries(), checkOwner))
}

// restoreSource authorizes the reading of a volume's backups. Those of another cluster are for admins, because the nodes
// then read a server or a directory that the request selects.
func (s *Scope) restoreSource(name string, foreign *controlpb.ForeignBackups) error {
	if foreign != nil {
		return access.CheckAdmin(s.user, "a restore from the backups of another cluster")
	}
	return s.backups(access.UseVolume, name)
}

// checkRestores authorizes the source and the destination of each restore that a change starts. A request names only
// one volume of a group.
func (s *Scope) checkRestores(change *raftpb.PutVolumeRestores) error {
	return checkEach(change.GetItems(), func(item *raftpb.PutVolumeRestores_Item) (err error) {
		if name := item.GetSpec().GetName(); volumeapi.Named(s.st, name) != nil { // a new volume is checked like any other
			err = s.volume(access.UseVolume, name)
		}
		if to := item.GetTo(); to.GetId() != item.GetFrom().GetId() && !to.GetFromSnapshot() && item.GetForeign() == nil {
			err = cmp.Or(err, s.backups(access.UseVolume, to.GetSource()))
		}
		return err
	})
}

func filterRestores(f filter, r *controlpb.ListRestoresResponse) {
	keep(&r.Volumes, func(v *controlpb.RestoreView) bool { return f.volume(access.ReadVolume, v.GetName()) == nil })
	if f.backups(access.ReadVolume, state.ImageBackups) != nil {
		r.Images = nil
	}
}
