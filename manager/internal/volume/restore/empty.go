package restore

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

const startsEmptyReason = "its backups are off, so it starts empty"

// startsEmpty reports whether a lost volume continues without data: the user has turned its backups off, and it has none.
func (l listing) startsEmpty(st *state.State, name string) bool {
	hasBackup := len(l.backups)+len(l.others) > 0 || l.unreadable != "" || state.VolumeBackupStatus(st, name).GetLastSuccess() != nil
	return !hasBackup && state.VolumeProtections(st)[name].GetBackupOff()
}

// startEmpty returns the changes that end a volume's automatic restore, and release its tasks. A lost copy that returns
// is superseded, and is not deleted.
func startEmpty(v *clusterpb.Volume) []*raftpb.Change {
	return []*raftpb.Change{operation{v}.enter(volume.RestoreCanceled, startsEmptyReason), state.ChooseVolumeCopy(v.GetId(), "")}
}
