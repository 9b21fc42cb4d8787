package backup

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/wait"
	"github.com/muster/muster/manager/internal/job"
	"github.com/muster/muster/manager/internal/volume/repository"
	"github.com/muster/muster/proto/backup"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

const (
	checkPeriod = 7 * 24 * time.Hour
	// A repeated check downloads the whole repository, so its backoff is long.
	firstCheckRetry, longestCheckRetry = time.Hour, checkPeriod
	// lateAfter is how long a backup may take, including queueing and retries, before it counts as late.
	lateAfter = time.Hour
)

// plan returns the next jobs that can run, earliest first. A job fails only if it has no outcome, or cannot record it.
func (s *Scheduler) plan(st *state.State) ([]job.Job, time.Duration) {
	inv := takeInventory(st)
	if len(inv.registrations(nil)) > 0 {
		return []job.Job{{Queue: "register", Run: s.Prepare}}, 0
	}
	jobs := s.trimJobs(inv)
	if destination(st) == nil {
		return jobs, 0
	}
	jobs = slices.Concat(jobs, s.markJobs(st), s.coverRepairs(inv))
	var again time.Duration
	for _, m := range inv.scheduled() {
		if inv.awaitsStartup(m) {
			again = startupPeriod
			continue
		}
		if m.checkReady(st) == nil && (m.node == nil || lifecycle.Connected(m.node)) {
			jobs = append(jobs, job.Job{Queue: "back up " + m.node.GetId(), Due: inv.nextBackup(m), Run: func(ctx context.Context) error {
				_, err := s.backUp(ctx, inv, m, occasion{dueOnly: true})
				return err
			}})
		}
	}
	for set := range state.BackupSets(st) {
		name := set.GetName()
		if inv.needsCleanup(set) && checkUnread(st, name) == nil {
			jobs = append(jobs, job.Job{Queue: "clean up " + inv.maintainer(name).GetId(), Due: nextRetry(set.GetCleanup()), Run: func(ctx context.Context) error {
				return s.cleanUp(ctx, name)
			}})
		}
		if len(inv.sources[name]) > 0 && hasBackups(set) && checkNotRestoring(st, name) == nil {
			jobs = append(jobs, job.Job{Queue: "check", Due: nextCheck(set), Run: func(ctx context.Context) error {
				_, err := s.check(ctx, name, samplePercent)
				return err
			}})
		}
	}
	slices.SortStableFunc(jobs, func(a, b job.Job) int { return a.Due.Compare(b.Due) })
	return jobs, again
}

// schedule returns a source's schedule in the form that the timing rules of cluster backups take.
func (inv *inventory) schedule(s *source) *clusterpb.BackupSpec {
	return &clusterpb.BackupSpec{Schedule: s.policy.GetBackupSchedule(), TimeZone: destination(inv.st).GetTimeZone()}
}

// nextBackup returns the zero time for data that has no backup yet, unless an attempt has failed.
func (inv *inventory) nextBackup(s *source) time.Time {
	status := s.series(inv.st).GetStatus()
	if s.awaitsRepair(inv.st) { // a retry would only store another unverified backup
		return backup.DueAfter(inv.schedule(s), status.GetLastFailure().GetAt().AsTime())
	}
	isNew := func(i *clusterpb.NodeImage) bool { return !state.ImageBackedUp(inv.st, i.GetDigest()) }
	if s.name == state.ImageBackups && status.GetFailures() == 0 && slices.ContainsFunc(inv.images, isNew) {
		return time.Time{}
	}
	return s.followUp(status, backup.NextAttempt(&clusterpb.BackupSchedule{
		Spec: inv.schedule(s), LastSuccess: status.GetLastSuccess(), LastFailure: status.GetLastFailure(), Failures: status.GetFailures(),
	}))
}

// nextRetry returns the zero time unless the last attempt has failed.
func nextRetry(status *clusterpb.BackupStatus) time.Time {
	return backup.NextAttempt(&clusterpb.BackupSchedule{LastFailure: status.GetLastFailure(), Failures: status.GetFailures()})
}

func nextCheck(set *clusterpb.BackupSet) time.Time {
	c := set.GetCheck()
	if c.GetFailures() > 0 {
		return c.GetLastFailure().GetAt().AsTime().Add(wait.Delay(firstCheckRetry, longestCheckRetry, c.GetFailures()))
	}
	return cmp.Or(c.GetLastSuccess().GetAt(), set.GetCreatedAt()).AsTime().Add(checkPeriod)
}

// late reports whether a scheduled backup is overdue. A first backup may take any time, but not fail or lose its node.
func (inv *inventory) late(s *source, now time.Time) bool {
	status := s.series(inv.st).GetStatus()
	if status.GetLastSuccess() == nil {
		return status.GetFailures() > 0 || lifecycle.Down(s.node)
	}
	return now.Sub(backup.DueAfter(inv.schedule(s), status.GetLastSuccess().GetAt().AsTime())) > lateAfter
}

func (inv *inventory) needsCleanup(set *clusterpb.BackupSet) bool {
	stored := set.GetRecipientsDigest()
	return set.GetCleanupDue() || set.GetCleanup().GetFailures() > 0 || stored != "" && stored != recipientsDigest(inv.st)
}

// checkUnread rejects the deletion of backups that a restore may need, also one under another name.
func checkUnread(st *state.State, name string) error {
	for v := range st.Volumes() {
		if volume.Restoring(v) && v.GetRestore().GetSource() == name {
			return errtext.Preconditionf("a backup of volume %s is being restored", name)
		}
	}
	if state.BackupUnderTest(st, name) {
		return errtext.Preconditionf("a backup of volume %s is being tested", name)
	}
	return checkNotRestoring(st, name)
}

// maintainer returns a node that has the volume and can spare the leader the work on its repository, or nil.
func (inv *inventory) maintainer(name string) *clusterpb.Node {
	for _, s := range inv.sources[name] {
		if lifecycle.Connected(s.node) && s.series(inv.st).GetStatus().GetLastSuccess() != nil {
			return s.node
		}
	}
	return nil
}

func hasBackups(set *clusterpb.BackupSet) bool {
	return lastBackup(set) != nil || len(set.GetImages()) > 0
}

// lastBackup returns the series with a volume's newest backup, or nil.
func lastBackup(set *clusterpb.BackupSet) (newest *clusterpb.BackupSeries) {
	for _, series := range set.GetSeries() {
		if a := series.GetStatus().GetLastSuccess(); a.GetName() != "" && a.GetAt().AsTime().After(newest.GetStatus().GetLastSuccess().GetAt().AsTime()) {
			newest = series
		}
	}
	return newest
}

func recipientsDigest(st *state.State) string { return repository.RecipientsDigest(destination(st)) }
