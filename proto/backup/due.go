package backup

import (
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/schedule"
)

const (
	// The pause after a failure doubles from firstRetry to longestRetry.
	firstRetry, longestRetry = 10 * time.Second, 15 * time.Minute
	// grace is how long a backup may be late, with its retries, before it is overdue.
	grace = time.Hour
)

// DueAfter returns the first time after t at which a valid spec asks for a backup.
func DueAfter(spec *clusterpb.BackupSpec, t time.Time) time.Time {
	if s, err := schedule.Parse(spec.GetSchedule(), spec.GetTimeZone()); err == nil {
		if next := s.Next(t); !next.IsZero() {
			return next
		}
	}
	// This version does not know the time zone, say. Too many backups are the lesser harm.
	return t.Add(24 * time.Hour)
}

// NextAttempt returns when the leader takes the next backup, which may have passed: it is
// the zero time before the first attempt. Due times that were missed count as one.
func NextAttempt(b *clusterpb.BackupSchedule) time.Time {
	switch {
	case b.GetFailures() > 0:
		failed := b.GetLastFailure().GetAt().AsTime()
		retry := failed.Add(min(firstRetry<<min(b.GetFailures()-1, 10), longestRetry))
		if due := DueAfter(b.GetSpec(), failed); due.Before(retry) {
			return due
		}
		return retry
	case b.GetLastSuccess() != nil:
		return DueAfter(b.GetSpec(), b.GetLastSuccess().GetAt().AsTime())
	}
	return time.Time{}
}

// Overdue reports whether a backup that was due more than an hour ago has not succeeded,
// or the schedule has had nothing but failures.
func Overdue(b *clusterpb.BackupSchedule, now time.Time) bool {
	if b.GetLastSuccess() == nil {
		return b.GetFailures() > 0
	}
	return now.Sub(DueAfter(b.GetSpec(), b.GetLastSuccess().GetAt().AsTime())) > grace
}
