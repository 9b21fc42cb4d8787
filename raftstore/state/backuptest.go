package state

import (
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// VolumeBackupTest returns the tests of the backups of a volume's current copy, or nil. Among several copies, it selects
// a failing one, or else the one whose last pass is the oldest.
func VolumeBackupTest(s *State, name string) (worst *clusterpb.BackupTestStatus) {
	b, ok := BackupSet(s, name)
	if !ok {
		return nil
	}
	for i, c := range VolumeCopies(s, name) {
		switch t := BackupSeriesOf(b, c).GetTest(); {
		case t.GetFailed() != nil || len(t.GetOtherFailures()) > 0:
			return t
		case i == 0 || t.GetPassed().GetAt().GetSeconds() < worst.GetPassed().GetAt().GetSeconds():
			worst = t
		}
	}
	return worst
}

// PassedBackups returns the IDs of a volume's backups that are part of the last capture to pass a test. The test may be
// that of another volume of the group.
func PassedBackups(s *State, name string) []string {
	return testedBackups(s, name, (*clusterpb.BackupTestStatus).GetPassed)
}

// BackupUnderTest reports whether a test is reading a volume's repository.
func BackupUnderTest(s *State, name string) bool {
	return len(testedBackups(s, name, (*clusterpb.BackupTestStatus).GetRunning)) > 0
}

func testedBackups(s *State, name string, test func(*clusterpb.BackupTestStatus) *clusterpb.BackupTest) (ids []string) {
	for b := range BackupSets(s) {
		for _, series := range b.GetSeries() {
			if id := test(series.GetTest()).GetBackupIds()[name]; id != "" && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

func shiftBackupTests(status *clusterpb.BackupTestStatus, by time.Duration) {
	for _, t := range append([]*clusterpb.BackupTest{status.GetPassed(), status.GetFailed(), status.GetBlocked(), status.GetRunning()}, status.GetOtherFailures()...) {
		if t != nil {
			shiftBack(by, &t.At)
		}
	}
}
