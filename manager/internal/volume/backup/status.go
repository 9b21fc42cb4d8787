package backup

import (
	"cmp"
	"fmt"
	"time"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// Status describes the backups of a volume, or of the images. Among several copies, the worst values count.
type Status struct {
	Name string
	// LastSuccess is nil if a copy has no backup.
	LastSuccess *clusterpb.BackupAttempt
	Failures    uint32
	Late        bool
	CheckFailed bool
}

// Statuses returns the status of everything that has a backup schedule, ordered by name.
func Statuses(st *state.State, now time.Time) (list []Status) {
	inv := takeInventory(st)
	for _, s := range inv.scheduled() {
		results := s.series(st).GetStatus()
		if len(list) == 0 || list[len(list)-1].Name != s.name {
			set, _ := state.BackupSet(st, s.name)
			list = append(list, Status{Name: s.name, LastSuccess: results.GetLastSuccess(), CheckFailed: set.GetCheck().GetFailures() > 0})
		}
		worst := &list[len(list)-1]
		worst.Failures, worst.Late = max(worst.Failures, results.GetFailures()), worst.Late || inv.late(s, now)
		if results.GetLastSuccess().GetAt().GetSeconds() < worst.LastSuccess.GetAt().GetSeconds() {
			worst.LastSuccess = results.GetLastSuccess()
		}
	}
	return list
}

// Findings reports late and failed backups, and the failed checks and cleanups of data that still exists.
func Findings(st *state.State, now time.Time) (found []*clusterpb.Finding) {
	inv := takeInventory(st)
	for _, s := range inv.scheduled() {
		if f := inv.backupFinding(s, now); f != nil {
			f.Key = s.node.GetId()
			found = append(found, f)
		}
	}
	for set := range state.BackupSets(st) {
		name := set.GetName()
		if len(inv.sources[name]) == 0 {
			continue
		}
		found = append(found, inv.dropFindings(name)...)
		found = append(found, inv.waitFindings(name, now)...)
		if set.GetCheck().GetFailures() > 0 && hasBackups(set) {
			found = append(found, checkFinding(set))
		}
		if set.GetCleanup().GetFailures() > 0 {
			found = append(found, cleanupFinding(set))
		}
	}
	return append(found, missingFindings(st)...)
}

func (inv *inventory) backupFinding(s *source, now time.Time) *clusterpb.Finding {
	status, last := s.series(inv.st).GetStatus(), "none has succeeded"
	if at := status.GetLastSuccess().GetAt(); at != nil {
		last = "the last success was at " + at.AsTime().Format(time.RFC3339)
	}
	switch {
	case status.GetFailures() > 0:
		f := failureFinding(s.name, whypb.Cause_CAUSE_VOLUME_BACKUP_FAILED, "the backup", status)
		f.Cause += " (" + last + ")"
		return f
	case inv.late(s, now) && checkNotRestoring(inv.st, s.name) == nil:
		reason := cmp.Or(errtext.Brief(s.checkReady(inv.st)), "it is queued or still running")
		return newFinding(s.name, whypb.Cause_CAUSE_VOLUME_BACKUP_LATE, fmt.Sprintf("the backup of %s is late: %s (%s)", label(s.name), reason, last))
	}
	return nil
}

func failureFinding(name string, cause whypb.Cause, action string, status *clusterpb.BackupStatus) *clusterpb.Finding {
	f := newFinding(name, cause, fmt.Sprintf("%s of %s failed: %s", action, label(name), status.GetLastFailure().GetErr()))
	f.StartedAt = status.GetLastFailure().GetAt()
	return f
}

// newFinding also uses a volume as the subject for the images, which hides their names from scoped users.
func newFinding(name string, cause whypb.Cause, message string) *clusterpb.Finding {
	return judge.NewFinding(&clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_VOLUME, Id: name, Name: name}, cause, message)
}

func label(name string) string {
	if name == state.ImageBackups {
		return "the images"
	}
	return "volume " + name
}
