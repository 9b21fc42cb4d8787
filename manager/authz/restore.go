package authz

import (
	"cmp"

	volumeapi "github.com/muster/muster/manager/api/volume"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// checkRestores authorizes the source and the destination of each restore that a change starts. A request names only
// one volume of a group.
func (s *Scope) checkRestores(change *raftpb.PutVolumeRestores) error {
	return checkEach(change.GetItems(), func(item *raftpb.PutVolumeRestores_Item) (err error) {
		if name := item.GetSpec().GetName(); volumeapi.Named(s.st, name) != nil { // a new volume is checked like any other
			err = s.volume(access.UseVolume, name)
		}
		if to := item.GetTo(); to.GetId() != item.GetFrom().GetId() && !to.GetFromSnapshot() {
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
