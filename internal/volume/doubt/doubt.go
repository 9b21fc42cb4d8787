// Package doubt describes why a volume's newest backup may be bad, and which backup to restore instead. A backup is
// doubtful after a drop that no user has accepted, and after a failed test if an earlier backup has passed.
package doubt

import (
	"fmt"
	"time"

	"github.com/muster/muster/internal/volume/retention"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// LastPassed returns the ID of a volume's backup that has passed its test before another one failed, or "".
func LastPassed(name string, tests *clusterpb.BackupTestStatus) string {
	passed, failed := tests.GetPassed().GetBackupIds()[name], tests.GetFailed().GetBackupIds()[name]
	if failed == "" || failed == passed {
		return ""
	}
	return passed
}

// Command returns the command that restores a backup.
func Command(name, id string) string {
	return fmt.Sprintf("muster volume backups restore %s %.8s", name, id)
}

// Notes returns a sentence for each reason to doubt the newest backup of a copy. drop and tests may be nil.
func Notes(name string, drop *clusterpb.BackupDrop, tests *clusterpb.BackupTestStatus) (notes []string) {
	if drop != nil {
		notes = append(notes, fmt.Sprintf("the newest backup may lack data: %s (to use that one, run %q)",
			retention.Describe(drop), Command(name, drop.GetBefore().GetName())))
	}
	if id := LastPassed(name, tests); id != "" {
		notes = append(notes, fmt.Sprintf("the newest backup may be unusable: backup %.8s failed its test, and the last to pass is backup %.8s of %s (to use that one, run %q)",
			tests.GetFailed().GetBackupIds()[name], id, tests.GetPassed().GetCapturedAt().AsTime().Format(time.RFC3339), Command(name, id)))
	}
	return notes
}
