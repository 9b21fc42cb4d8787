package policy

import (
	"cmp"

	"github.com/muster/muster/internal/volume/policy/snapshothook"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// NotFrozen is the warning about a capture that is not [snapshothook.Frozen].
const NotFrozen = "may be torn, because a writer has the label " + snapshothook.FreezeLabel + "=false"

// Torn specifies which copies of a volume may have files from different instants.
type Torn struct{ Standby, Backup bool }

// TornCopies assesses a volume's policy and its last captures, which may be nil. A hook's dump makes a backup usable, but
// not a standby: a failover starts the workload on the copied files.
func TornCopies(p *clusterpb.VolumeProtection, round *clusterpb.StandbyRound, backup *clusterpb.BackupAttempt) Torn {
	return Torn{
		Standby: round.GetConsistency() != snapshothook.Frozen || p.GetStandby() != "" && p.GetConsistency() != snapshothook.Frozen,
		Backup:  p.GetBackupSchedule() != "" && cmp.Or(backup.GetConsistency(), p.GetConsistency()) == snapshothook.Unprepared,
	}
}

// Warnings describes the torn copies, each with its remedy.
func (t Torn) Warnings() (warnings []string) {
	if t.Standby {
		warnings = append(warnings, "its standby "+NotFrozen+": remove that label")
	}
	if t.Backup {
		warnings = append(warnings, "its backups "+NotFrozen+": remove that label, or write a dump with "+snapshothook.PreLabel)
	}
	return warnings
}
