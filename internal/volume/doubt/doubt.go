// Package doubt names the backup to restore after a failed test.
package doubt

import (
	"fmt"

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
	return fmt.Sprintf("muster backup restore %s %.8s", name, id)
}
