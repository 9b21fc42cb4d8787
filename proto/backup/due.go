package backup

import (
	"strconv"
	"strings"
	"time"

	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/schedule"
)

const (
	// The backoff after a failure doubles from firstRetry to longestRetry.
	firstRetry, longestRetry = 10 * time.Second, 15 * time.Minute
	// overdueAfter is how long a backup may be late, including retries, before it counts as overdue.
	overdueAfter = time.Hour
)

// DueAfter returns the first time after t at which a valid spec schedules a backup.
func DueAfter(spec *clusterpb.BackupSpec, t time.Time) time.Time {
	if s, err := schedule.Parse(spec.GetSchedule(), spec.GetTimeZone()); err == nil {
		if next := s.Next(t); !next.IsZero() {
			return next
		}
	}
	// Fall back to daily, for example if the time zone is unknown. Too many backups are safer than too few.
	return t.Add(24 * time.Hour)
}

// NextAttempt returns when the leader takes the next backup. The time may be in the past, and it is
// zero before the first attempt. Missed runs are coalesced into one.
func NextAttempt(b *clusterpb.BackupSchedule) time.Time {
	switch {
	case b.GetFailures() > 0:
		failed := b.GetLastFailure().GetAt().AsTime()
		retry := failed.Add(wait.Delay(firstRetry, longestRetry, b.GetFailures()))
		if due := DueAfter(b.GetSpec(), failed); due.Before(retry) {
			return due
		}
		return retry
	case b.GetLastSuccess() != nil:
		return DueAfter(b.GetSpec(), b.GetLastSuccess().GetAt().AsTime())
	}
	return time.Time{}
}

// NextAttemptIn is like [NextAttempt] for a cluster's schedule. If the last backup is [Outdated], a new backup is
// due immediately and the result is the zero time. This exception ends once a replacement attempt has failed.
func NextAttemptIn(c *clusterpb.Cluster) time.Time {
	if c.GetBackups().GetFailures() == 0 && Outdated(c) != "" {
		return time.Time{}
	}
	return NextAttempt(c.GetBackups())
}

// Outdated returns the reason why the cluster's nodes would reject a restore of the last scheduled
// backup, or "" if they would accept it.
//
// Two things raise the schedule's version: setting the schedule, and completing a CA rotation. Setting the schedule
// also clears the record of the last successful backup. So if a backup is still recorded and its raft index is
// below the schedule's version, a CA rotation must have raised the version after that backup.
func Outdated(c *clusterpb.Cluster) string {
	// A backup's file name ends with the raft log index of its state.
	name := strings.TrimSuffix(c.GetBackups().GetLastSuccess().GetName(), ".age")
	switch index, err := strconv.ParseUint(name[strings.LastIndex(name, "-")+1:], 10, 64); {
	case err != nil:
	case index < c.GetRecovery().GetEpoch():
		return "the last scheduled backup is older than the cluster's recovery"
	case index < c.GetBackups().GetVersion():
		return "the last scheduled backup has the old root certificate, from before the CA rotation"
	}
	return ""
}

// Overdue reports whether the next backup is more than an hour late. If the schedule has no successful backup yet, it
// reports whether an attempt has failed.
func Overdue(b *clusterpb.BackupSchedule, now time.Time) bool {
	if b.GetLastSuccess() == nil {
		return b.GetFailures() > 0
	}
	return now.Sub(DueAfter(b.GetSpec(), b.GetLastSuccess().GetAt().AsTime())) > overdueAfter
}
