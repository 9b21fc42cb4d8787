package schedules

import (
	"fmt"
	"time"
)

var keyActions = []action{{"replace the backup key", 4, homeIsOnline, (*operator).replaceBackupKey}}

// replaceBackupKey relies on checkCopies to notice if older backups are abandoned, and restores the oldest.
func (o *operator) replaceBackupKey() {
	start, leaked := time.Now(), o.muster("volume backups key -q data").Out
	if !o.must("swarm backup schedule rotate-key") {
		return
	}
	if o.muster("volume backups key -q data").Out == leaked {
		o.report(violation(errNotDone, "the repository's password is unchanged"))
	}
	if o.report(o.checkBackupSince(start)); o.failed() {
		return
	}
	if newest := o.data.backups[len(o.data.backups)-1]; newest.GetFormerKey() {
		o.report(fmt.Errorf("%w: backup %.8s has the old key", errNotDone, newest.GetId()))
	}
	if canDeploy(o) {
		o.rehearse(o.data.backups[0])
	}
}
