package backup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func (s *scene) expectCheckFinding(damaged bool) {
	s.Helper()
	s.expectFindings("backup-check-failed")
	f := Findings(s.store.State(), time.Now())[0]
	if strings.Contains(f.GetRemedy(), "Repair") != damaged || (f.GetSeverity() == finding.SeverityError) != damaged {
		s.Errorf("got %v, want damage to be %t", f, damaged)
	}
}

func TestUnreadableRepositoryIsNotDamaged(t *testing.T) {
	inScene(t, func(s *scene) {
		s.report("w1", "db")
		s.locked(func() { s.unreachable = true })
		s.pass(checkPeriod + day + time.Hour)
		s.expectCheckFinding(false)
		s.expectStored("db", "8/00 9/00")
		s.locked(func() { s.unreachable = false })
		s.pass(2 * day)
		s.expectFindings()
		s.locked(func() {
			if slices.Contains(s.checks["db"], fullPercent) {
				s.Errorf("the checks read %v percent", s.checks["db"])
			}
		})
	})
}

func TestUnreadableRepositoryStaysDamaged(t *testing.T) {
	inScene(t, func(s *scene) {
		s.report("w1", "db=monthly")
		s.locked(func() { s.damaged = true })
		s.pass(checkPeriod + time.Minute)
		s.locked(func() { s.unreachable = true })
		s.pass(day)
		s.expectCheckFinding(true)
	})
}

func TestUnreadableBackupInTheCacheStopsOnlyTheCleanup(t *testing.T) {
	inScene(t, func(s *scene) {
		s.report("w1", "db")
		s.locked(func() { s.unreadable = []string{"1"} })
		s.pass(checkPeriod + day + time.Hour)
		s.expectFindings("backup-check-failed", "backup-cleanup-failed")
		s.locked(func() { s.unreachable = true }) // such a check refutes nothing
		s.pass(2 * day)
		s.expectFindings("backup-check-failed", "backup-cleanup-failed")
		s.expectStored("db", "7/00 8/00 9/00 10/00 11/00")
		s.locked(func() { s.unreadable, s.unreachable = nil, false })
		s.pass(checkPeriod + day)
		s.expectFindings()
		s.expectStored("db", "18/00 19/00")
	})
}

func TestDamageWithoutACode(t *testing.T) {
	for text, want := range map[string]bool{
		"the repository could not be read: 503": false, "node w1: any error of an earlier release": true,
		"node w1: a snapshot file is damaged (snapshots/1)": false,
	} {
		if isDamaged(&clusterpb.BackupSet{Check: &clusterpb.BackupStatus{Failures: 1, LastFailure: &clusterpb.BackupAttempt{Err: text}}}) != want {
			t.Errorf("%q: want %t", text, want)
		}
	}
}
