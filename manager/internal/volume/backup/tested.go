package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/volume/mark"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/retention"
	"github.com/muster/muster/manager/internal/volume/repository"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// addTestResults marks the backups that have passed or failed a test. In an overview, which has only the last backup
// of each volume, that backup also gets the results of the earlier backups of its copy.
func addTestResults(st *state.State, found []*backuppb.VolumeBackup, overview bool) {
	for _, b := range found {
		set, _ := state.BackupSet(st, b.GetName())
		for _, series := range set.GetSeries() {
			at := func(t *clusterpb.BackupTest) *timestamppb.Timestamp {
				if t.GetBackupIds()[b.GetName()] == b.GetBackup().GetId() || overview && series == lastBackup(set) {
					return t.GetAt()
				}
				return nil
			}
			b.TestPassedAt = cmp.Or(b.GetTestPassedAt(), at(series.GetTest().GetPassed()))
			b.TestFailedAt = cmp.Or(b.GetTestFailedAt(), at(series.GetTest().GetFailed()))
		}
		b.TestPassedAt = cmp.Or(b.GetTestPassedAt(), mark.Find(b.GetBackup(), mark.Passed, mark.Held).GetAt())
		b.TestFailedAt = cmp.Or(b.GetTestFailedAt(), mark.Find(b.GetBackup(), mark.Failed).GetAt())
	}
}

// keepTested adds the state's marks to a list, and keeps the last backup of each series to pass a test. It also keeps
// the last one to fail, if that is the only evidence against the later backups.
func keepTested(st *state.State, name string, list []*nodepb.RepositoryBackup, kept retention.Kept) {
	mark.Attach(list, repository.Marks(st)[name])
	recorded, passed := state.PassedBackups(st, name), mark.LastPassed(list)
	failed := make(map[string]string) // by series
	for _, b := range list {
		switch last := passed[b.GetSeries()]; {
		case b == last, slices.Contains(recorded, b.GetId()):
			kept[b.GetId()] = append(kept[b.GetId()], retention.Tested)
		case last == nil && mark.Find(b, mark.Failed) != nil:
			failed[b.GetSeries()] = b.GetId()
		}
	}
	for _, id := range append(slices.Collect(maps.Values(failed)), otherFailures(st, name)...) {
		if kept[id] == nil {
			kept[id] = []retention.Reason{retention.Failed}
		}
	}
}

// otherFailures returns the IDs of a volume's backups whose failure has outlasted the verdict of another test.
func otherFailures(st *state.State, name string) (ids []string) {
	for set := range state.BackupSets(st) {
		for _, series := range set.GetSeries() {
			for _, t := range series.GetTest().GetOtherFailures() {
				if id := t.GetBackupIds()[name]; id != "" {
					ids = append(ids, id)
				}
			}
		}
	}
	return ids
}

// dismissFailures ends the failures of the tests that a volume no longer has, from its newest backup on, and returns their
// number. It dismisses nothing while the volume's own test fails.
func (s *Scheduler) dismissFailures(ctx context.Context, inv *inventory, name string, list []*nodepb.RepositoryBackup) (count int, _ error) {
	mark.Attach(list, repository.Marks(inv.st)[name])
	set, _ := state.BackupSet(inv.st, name)
	for _, m := range inv.sources[name] {
		tests, newest := m.series(inv.st).GetTest(), inv.history(set, m, list).Newest()
		recorded := append([]*clusterpb.BackupTest{tests.GetFailed()}, tests.GetOtherFailures()...)
		recorded = slices.DeleteFunc(recorded, func(t *clusterpb.BackupTest) bool { return t == nil })
		if newest == nil || slices.ContainsFunc(recorded, func(t *clusterpb.BackupTest) bool { return policy.Repeats(m.policy, t) }) {
			continue
		}
		failures := max(len(recorded), min(mark.Failures(list, newest)[repository.Digest(name)], 1))
		if failures == 0 {
			continue
		}
		if err := s.dismiss(ctx, inv.st, name, m.copy, newest); err != nil {
			return count, err
		}
		count += failures
	}
	return count, nil
}

// dismiss records the dismissal of a copy's failed tests. The failed backups keep their verdicts at the destination.
func (s *Scheduler) dismiss(ctx context.Context, st *state.State, name string, c *clusterpb.VolumeCopy, newest *nodepb.RepositoryBackup) error {
	if err := feature.NamedVerdicts.Require(st.Cluster(), "dismissing a failed backup test"); err != nil {
		return err
	}
	if mark.Find(newest, mark.Failed) != nil {
		return errtext.Preconditionf(`the newest backup of volume %s has failed a test: first run "muster volume backups create %[1]s"`, name)
	}
	members := slices.Compact(slices.Sorted(slices.Values(append([]string{name}, newest.GetGroup()...))))
	storeMarks := func() (err error) {
		for _, member := range members {
			err = cmp.Or(err, s.nodes.StoreMarks(ctx, s.cfg.Store.State(), s.cfg.Self, member))
		}
		return err
	}
	if err := storeMarks(); err != nil {
		return err
	}
	err := s.update(ctx, st, name, func(set *clusterpb.BackupSet) {
		if series := state.BackupSeriesOf(set, c); series != nil {
			series.Test = cmp.Or(series.GetTest(), new(clusterpb.BackupTestStatus))
			series.Test.Failed, series.Test.OtherFailures = nil, nil
			series.Test.DismissedAt, series.Test.DismissedVolumes = newest.GetAt(), members
		}
	})
	_ = storeMarks() // a job repeats it after an error
	return err
}

// unlinkPassed removes deleted backups from a volume's passed tests, so that no finding recommends them.
func (s *Scheduler) unlinkPassed(ctx context.Context, st *state.State, name string, deleted []string) error {
	isDeleted := func(series *clusterpb.BackupSeries) bool {
		return slices.Contains(deleted, series.GetTest().GetPassed().GetBackupIds()[name])
	}
	if set, _ := state.BackupSet(s.cfg.Store.State(), name); !slices.ContainsFunc(set.GetSeries(), isDeleted) {
		return nil
	}
	return s.update(ctx, st, name, func(set *clusterpb.BackupSet) {
		for _, series := range set.GetSeries() {
			if isDeleted(series) {
				delete(series.GetTest().GetPassed().GetBackupIds(), name)
			}
		}
	})
}

// lastPassed returns the series with the last test to pass, or nil.
func lastPassed(set *clusterpb.BackupSet) (newest *clusterpb.BackupSeries) {
	for _, series := range set.GetSeries() {
		if series.GetTest().GetPassed().GetAt().AsTime().After(newest.GetTest().GetPassed().GetAt().AsTime()) {
			newest = series
		}
	}
	return newest
}
