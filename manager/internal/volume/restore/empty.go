package restore

import (
	"github.com/muster/muster/internal/volume/policy"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

const startsEmptyReason = "its backups are off, so it starts empty"

// startsEmpty reports whether a lost volume continues without data. A recovery orders the restore of a volume without a
// schedule or a recorded repository only if the user has allowed that.
func (l listing) startsEmpty(st *state.State, name string) bool {
	_, recorded := state.BackupSet(st, name)
	mayHaveBackup := recorded || len(l.backups)+len(l.others) > 0 || l.unreadable != ""
	return !mayHaveBackup && policy.MayStartEmpty(state.VolumeProtections(st)[name])
}

// startEmpty returns the changes that end a volume's automatic restore, and release its tasks. A lost copy that returns
// is superseded, and is not deleted.
func startEmpty(v *clusterpb.Volume) []*raftpb.Change {
	return []*raftpb.Change{operation{v}.enter(volume.RestoreCanceled, startsEmptyReason), state.ChooseVolumeCopy(v.GetId(), "")}
}
