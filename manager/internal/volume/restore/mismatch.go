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

// mismatch describes how a volume's services differ from those that last ran on its backup's data, or returns "".
func (c catalog) mismatch(st *state.State, name string, b *nodepb.RepositoryBackup) string {
	recorded := c[name].lastWithServices(b)
	mismatch := application.Of(st, append(slices.Clone(recorded.GetGroup()), name)...).Mismatch(recorded)
	if mismatch != "" && recorded.GetId() != b.GetId() { // a release after the earlier backup has left no record
		mismatch += "; ignore this if they preceded the removal of the services"
	}
	return mismatch
}

// storedMismatch is like mismatch, but is empty if the state format lacks VolumeRestore.mismatch.
func (c catalog) storedMismatch(st *state.State, name string, b *nodepb.RepositoryBackup) string {
	return format.Strip(st.Cluster(), &clusterpb.VolumeRestore{Mismatch: c.mismatch(st, name, b)}).GetMismatch()
}

// mismatchNotes returns the mismatches of the backups that a request restores in place.
func (c catalog) mismatchNotes(st *state.State, r *controlpb.StartRestoreRequest) (notes []string) {
	set, _ := c.newest(r.GetName())
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if note := c.mismatch(st, name, set[name]); note != "" && isInPlace(r) {
			notes = append(notes, note)
		}
	}
	return slices.Compact(notes)
}
