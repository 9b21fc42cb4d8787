package restore

import (
	"slices"

	"github.com/muster/muster/internal/volume/doubt"
	"github.com/muster/muster/internal/volume/retention"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// doubts returns notes if a restore of a volume's newest backup would pass over a held one, or over the last one that
// passed before a test failed.
func (c catalog) doubts(st *state.State, name string) []string {
	selected, _ := c.newest(name)
	h := retention.History{Backups: c[name].backups, Series: selected[name].GetSeries(), AllowShrink: state.VolumeProtection(st, name).GetAllowShrink()}
	set, _ := state.BackupSet(st, name)
	for _, series := range set.GetSeries() {
		if series.GetId() == h.Series {
			h.AcceptedAt = series.GetAcceptedAt().AsTime()
		}
	}
	return doubt.Notes(name, h.Drop(), c[name].failedTests(st, name, selected[name]))
}

// failedTests returns the tests in which an earlier backup of the selected one's copy was the last to pass, or nil. They
// may be the tests of another volume of the group.
func (l listing) failedTests(st *state.State, name string, selected *nodepb.RepositoryBackup) *clusterpb.BackupTestStatus {
	earlier := l.backups[:max(slices.Index(l.backups, selected), 0)]
	for set := range state.BackupSets(st) {
		for _, series := range set.GetSeries() {
			passed := doubt.LastPassed(name, series.GetTest())
			if slices.ContainsFunc(earlier, func(b *nodepb.RepositoryBackup) bool {
				return b.GetId() == passed && b.GetSeries() == selected.GetSeries()
			}) {
				return series.GetTest()
			}
		}
	}
	return nil
}

// recordedDoubts is like [catalog.doubts] for a repository that cannot be read.
func recordedDoubts(st *state.State, name string) (notes []string) {
	set, _ := state.BackupSet(st, name)
	for _, c := range state.VolumeCopies(st, name) {
		series := state.BackupSeriesOf(set, c)
		drop := series.GetDrop()
		if state.VolumeProtection(st, name).GetAllowShrink() {
			drop = nil
		}
		notes = append(notes, doubt.Notes(name, drop, series.GetTest())...)
	}
	return notes
}
