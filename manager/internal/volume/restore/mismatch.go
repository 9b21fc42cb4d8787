package restore

import (
	"maps"
	"slices"

	"github.com/muster/muster/manager/internal/volume/application"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/format"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// mismatch describes how a volume's services differ from those that ran on its backup, or returns "".
func mismatch(st *state.State, name string, b *nodepb.RepositoryBackup) string {
	return application.Of(st, append(slices.Clone(b.GetGroup()), name)...).Mismatch(b)
}

// storedMismatch is like mismatch, but is empty if the state format lacks VolumeRestore.mismatch.
func storedMismatch(st *state.State, name string, b *nodepb.RepositoryBackup) string {
	return format.Strip(st.Cluster(), &clusterpb.VolumeRestore{Mismatch: mismatch(st, name, b)}).GetMismatch()
}

// mismatchNotes returns the mismatches of the backups that a request restores in place.
func (c catalog) mismatchNotes(st *state.State, r *controlpb.StartRestoreRequest) (notes []string) {
	set, _ := c.newest(r.GetName())
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if note := mismatch(st, name, set[name]); note != "" && isInPlace(r) {
			notes = append(notes, note)
		}
	}
	return slices.Compact(notes)
}
