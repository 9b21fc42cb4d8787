package testrun

import (
	"fmt"
	"time"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/volume/doubt"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/manager/why/judge"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// minBlocked is the number of tests that must be unable to run for a finding. One may have met a node's restart.
	minBlocked = 2
	// maxQuoted limits the output in a finding, in bytes, so that its end fits into the finding's line.
	maxQuoted = 300
)

// Findings reports the failed tests that make backups doubtful, and the scheduled tests that cannot run. Before state
// format 7, nothing can dismiss a failure, so one without a schedule is reported only until there is a newer backup.
func Findings(st *state.State) (found []*clusterpb.Finding) {
	for _, s := range allSubjects(st) {
		status, scheduled := s.series.GetTest(), s.policy.GetBackupTest()
		switch t, others := status.GetFailed(), status.GetOtherFailures(); {
		case t != nil && (scheduled || s.isCurrent(t) || feature.NamedVerdicts.In(st.Cluster())):
			found = append(found, s.failure(status))
		case len(others) > 0:
			found = append(found, s.otherFailure(others[len(others)-1]))
		}
		if t := status.GetBlocked(); scheduled && status.GetBlockedCount() >= minBlocked {
			found = append(found, s.finding(whypb.Cause_CAUSE_BACKUP_TEST_BLOCKED, t, fmt.Sprintf("the backup of volume %s cannot be tested: %s", s.name, t.GetErr())))
		}
	}
	return found
}

func (s subject) failure(status *clusterpb.BackupTestStatus) *clusterpb.Finding {
	t, passed, last := status.GetFailed(), status.GetPassed(), "none has passed"
	if id := passed.GetBackupIds()[s.name]; id != "" {
		last = fmt.Sprintf("backup %.8s of %s passed", id, passed.GetCapturedAt().AsTime().Format(time.RFC3339))
	} else if passed != nil {
		last = "the last one that passed was deleted"
	}
	message := fmt.Sprintf("the backup of volume %s failed its test (%s): %s", s.name, last, t.GetErr())
	if t.GetOutput() != "" {
		message += "; last output: " + tail(t.GetOutput(), maxQuoted)
	}
	f := s.finding(whypb.Cause_CAUSE_BACKUP_TEST_FAILED, t, message)
	if !policy.Repeats(s.policy, t) {
		f.Remedy += "; " + s.dismissal()
	}
	if id := doubt.LastPassed(s.name, status); id != "" {
		f.Remedy += "; If the live data is damaged, restore the last backup that passed: " + doubt.Command(s.name, id)
	}
	return f
}

// otherFailure does not quote the command, which may contain a password, because findings are sent to receivers.
func (s subject) otherFailure(t *clusterpb.BackupTest) *clusterpb.Finding {
	f := s.finding(whypb.Cause_CAUSE_BACKUP_TEST_FAILED, t, fmt.Sprintf(
		"backup %.8s of volume %s failed an earlier test, which no other test overrules, so the later backups are doubtful", t.GetBackupIds()[s.name], s.name))
	f.Remedy = fmt.Sprintf("Set that test again, and repeat it. Its command is in: muster volume inspect --pretty %s; %s", s.name, s.dismissal())
	return f
}

func (s subject) dismissal() string {
	return fmt.Sprintf("If the data is intact and that test was wrong, store another backup, and dismiss the failure: muster volume backups accept %s", s.name)
}

func (s subject) finding(cause whypb.Cause, t *clusterpb.BackupTest, message string) *clusterpb.Finding {
	f := judge.NewFinding(&clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_VOLUME, Id: s.name, Name: s.name}, cause, message)
	f.Key, f.StartedAt = s.series.GetNodeId(), t.GetAt()
	return f
}
