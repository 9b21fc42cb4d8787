package testrun

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/wait"
	volumeapi "github.com/muster/muster/manager/api/volume"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

const (
	period = 7 * 24 * time.Hour
	// failedPeriod replaces period after a failure, once there is a newer backup.
	failedPeriod = 6 * time.Hour
	// firstRetry and longestRetry limit the delay after a test that could not run.
	firstRetry, longestRetry = time.Minute, 6 * time.Hour
	// initialPeriod is the age up to which a new volume's backup is not tested unless a user requests it. The schedule
	// backs up a volume as soon as it exists, which is before its service has stored anything.
	initialPeriod = 10 * time.Second
	// maxOtherFailures limits BackupTestStatus.other_failures. The destination keeps the older ones.
	maxOtherFailures = 8
)

// subject is a current copy of a volume that has a backup.
type subject struct {
	name   string
	series *clusterpb.BackupSeries
	policy *clusterpb.VolumeProtection
	// location is the destination of the series' backups.
	location string
}

// currentSeries returns the series of the current copies of a set's volume.
func currentSeries(st *state.State, set *clusterpb.BackupSet) (current []*clusterpb.BackupSeries) {
	if v, _ := st.Volume(set.GetName()); v.GetRemoved() {
		return nil
	}
	for _, c := range state.VolumeCopies(st, set.GetName()) {
		if series := state.BackupSeriesOf(set, c); series != nil {
			current = append(current, series)
		}
	}
	return current
}

// subjectsOf returns the subjects among the series of a set.
func subjectsOf(st *state.State, set *clusterpb.BackupSet, protection *clusterpb.VolumeProtection) (subjects []subject) {
	for _, series := range currentSeries(st, set) {
		if series.GetStatus().GetLastSuccess() != nil {
			subjects = append(subjects, subject{set.GetName(), series, protection, set.GetLocation()})
		}
	}
	return subjects
}

// allSubjects returns the subjects that have a test or a result, ordered by name. There are none without a destination.
func allSubjects(st *state.State) (subjects []subject) {
	if st.Cluster().GetBackups().GetSpec() == nil {
		return nil
	}
	policies := sync.OnceValue(func() map[string]*clusterpb.VolumeProtection { return state.VolumeProtections(st) })
	hasResult := func(series *clusterpb.BackupSeries) bool { return series.GetTest() != nil }
	for set := range state.BackupSets(st) {
		if protection := policies()[set.GetName()]; protection.GetBackupTest() || slices.ContainsFunc(set.GetSeries(), hasResult) {
			subjects = append(subjects, subjectsOf(st, set, protection)...)
		}
	}
	return subjects
}

// settings returns the value of BackupTest.settings for a test that starts now.
func (s subject) settings() string { return policy.TestSettings(s.policy) }

// verdict returns the last test that has passed or failed, or nil.
func (s subject) verdict() *clusterpb.BackupTest {
	return cmp.Or(s.series.GetTest().GetFailed(), s.series.GetTest().GetPassed())
}

// isCurrent reports whether a test had the newest backup and the current settings.
func (s subject) isCurrent(t *clusterpb.BackupTest) bool {
	return t.GetSettings() == s.settings() && t.GetBackupIds()[s.name] == s.series.GetStatus().GetLastSuccess().GetName()
}

// due returns the time of the next scheduled test. ok is false if there is none.
func (s subject) due() (_ time.Time, ok bool) {
	status, last := s.series.GetTest(), s.verdict()
	age := s.series.GetStatus().GetLastSuccess().GetAt().AsTime().Sub(s.series.GetCreatedAt().AsTime())
	switch blocked := status.GetBlocked(); {
	case !s.policy.GetBackupTest(), status == nil && age.Abs() < initialPeriod:
		return time.Time{}, false
	case blocked.GetSettings() == s.settings():
		return blocked.GetAt().AsTime().Add(wait.Delay(firstRetry, longestRetry, status.GetBlockedCount())), true
	case blocked != nil, last.GetSettings() != s.settings():
		return time.Time{}, true
	case last.GetErr() != "" && !s.isCurrent(last):
		return last.GetAt().AsTime().Add(failedPeriod), true
	}
	return last.GetAt().AsTime().Add(period), true
}

// awaitsRestore reports whether a restore has yet to bring back the volume, or an image of the tested service.
func (s subject) awaitsRestore(st *state.State) bool {
	if v, _ := st.Volume(s.name); volume.Restoring(v) { // a recovered state may have an outdated test
		return true
	}
	images := st.Secrets().GetDataRestore().GetImages()
	if len(images) == 0 {
		return false
	}
	svc, _, _ := volumeapi.TestedService(st, s.name, s.policy.GetBackupTestService(), s.home(st)) // the test reports the error
	return slices.ContainsFunc(images, func(i *clusterpb.NodeImage) bool {
		return pod.ReferenceTo(i, svc.GetSpec().GetTask(), svc.GetImages()) != ""
	})
}

// record adds a test that has ended to a status. A test that could not run leaves the last verdict.
func record(status *clusterpb.BackupTestStatus, t *clusterpb.BackupTest, blocked bool) {
	status.Running = nil
	if !blocked {
		carryFailures(status, t)
	}
	switch {
	case blocked:
		status.Blocked, status.BlockedCount = t, status.GetBlockedCount()+1
	case t.GetErr() != "":
		status.Failed, status.Blocked, status.BlockedCount = t, nil, 0
	default:
		status.Passed, status.Failed, status.Blocked, status.BlockedCount = t, nil, nil, 0
	}
}

// carryFailures keeps the failures of other tests before a verdict replaces the last one. The pass that ends the last
// failure is recorded as a dismissal, because its backup may expire before the failed one.
func carryFailures(status *clusterpb.BackupTestStatus, t *clusterpb.BackupTest) {
	failures := status.GetOtherFailures()
	if last := status.GetFailed(); last != nil {
		failures = append(failures, &clusterpb.BackupTest{
			At: last.GetAt(), BackupIds: last.GetBackupIds(), CapturedAt: last.GetCapturedAt(), Settings: last.GetSettings(), Command: last.GetCommand(),
		})
	}
	hadFailures := len(failures) > 0
	failures = slices.DeleteFunc(failures, func(f *clusterpb.BackupTest) bool { return f.GetSettings() == t.GetSettings() })
	status.OtherFailures = failures[max(0, len(failures)-maxOtherFailures):]
	if hadFailures && len(failures) == 0 && t.GetErr() == "" {
		status.DismissedAt, status.DismissedVolumes = t.GetCapturedAt(), slices.Sorted(maps.Keys(t.GetBackupIds()))
	}
}
