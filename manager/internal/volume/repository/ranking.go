package repository

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/volume/mark"
	"github.com/muster/muster/internal/volume/rank"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	"github.com/muster/muster/raftstore/state"
)

// CreationTimes returns the creation time of each series' copy.
func CreationTimes(set *clusterpb.BackupSet) map[string]time.Time {
	times := make(map[string]time.Time)
	for _, series := range set.GetSeries() {
		times[series.GetId()] = series.GetCreatedAt().AsTime()
	}
	return times
}

// Recorded returns the backups of a series that the state records, after the last one of its predecessor. It stands in
// for the repository where that cannot be read.
func Recorded(st *state.State, set *clusterpb.BackupSet, series *clusterpb.BackupSeries) rank.Repository {
	r := rank.Repository{CreatedAt: CreationTimes(set), Partial: true, Drop: series.GetDrop()}
	last := series.GetStatus().GetLastSuccess()
	if last == nil {
		return r
	}
	add := func(of *clusterpb.BackupSeries, a *clusterpb.BackupAttempt) {
		isListed := slices.ContainsFunc(r.Backups, func(b *nodepb.RepositoryBackup) bool { return b.GetId() == a.GetName() })
		if a.GetName() != "" && !isListed {
			r.Backups = append(r.Backups, &nodepb.RepositoryBackup{Id: a.GetName(), At: a.GetAt(), SizeBytes: a.GetSizeBytes(), Files: a.GetFiles(), Series: of.GetId()})
		}
	}
	add(series, last)
	add(series, series.GetDrop().GetBefore())
	for _, t := range append([]*clusterpb.BackupTest{series.GetTest().GetPassed(), series.GetTest().GetFailed()}, series.GetTest().GetOtherFailures()...) {
		add(series, &clusterpb.BackupAttempt{Name: t.GetBackupIds()[set.GetName()], At: t.GetCapturedAt()})
	}
	for _, other := range set.GetSeries() {
		if a := other.GetStatus().GetLastSuccess(); a.GetAt().AsTime().Before(series.GetCreatedAt().AsTime()) {
			add(other, a)
		}
	}
	earlier := r.Backups[1:]
	slices.SortStableFunc(earlier, func(a, b *nodepb.RepositoryBackup) int { return a.GetAt().AsTime().Compare(b.GetAt().AsTime()) })
	r.Backups = slices.Concat(earlier, r.Backups[:1])
	if len(earlier) > 0 || series.GetTest() != nil { // both queries scan the state, and findings are derived often
		r.AllowShrink = state.VolumeProtection(st, set.GetName()).GetAllowShrink()
		mark.Attach(r.Backups, Marks(st)[set.GetName()])
	}
	return r
}
