package finding

import (
	"time"

	whypb "github.com/muster/muster/proto/why/v1"
)

// volumeKinds are about volumes and backups.
var volumeKinds = []Kind{ //nolint:gochecknoglobals // a constant table
	{Cause: whypb.Cause_CAUSE_RESTORE_FAILED, Title: "restore incomplete", Verdict: waiting, Severity: SeverityWarning, Remedies: []string{
		"Remove the cause, or select another backup or node: muster backup restore [--node NODE] {volume} [BACKUP]",
		"Or give up the restore: muster backup restore --cancel {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_VOLUME_PROTECTION_UNUSABLE, Title: "volume protection unusable", Severity: SeverityError, WarningIf: StillWorks, Remedies: []string{
		"Correct or remove the setting; see which settings apply: muster volume inspect --pretty {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_VOLUME_BACKUP_FAILED, Title: "volume backup failed", Severity: SeverityError, Explains: []whypb.Cause{whypb.Cause_CAUSE_VOLUME_BACKUP_LATE}, Remedies: []string{
		"The leader keeps trying. After the repair, store a backup: muster volume backups create {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_VOLUME_BACKUP_LATE, Title: "volume backup late", Severity: SeverityError, Remedies: []string{
		"Store a backup, and follow its progress: muster volume backups create {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_VOLUME_BACKUP_SHRUNK, Title: "volume backup shrunk", Severity: SeverityError, Remedies: []string{
		"If data was lost, restore the held backup: muster backup restore {volume} {backup}",
		"If the change was intended: muster volume backups accept {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_RETENTION_SHORTENED, Title: "retention shortened", Severity: SeverityWarning, Remedies: []string{
		"To keep the backups, restore the former setting.",
		"To delete them now, as an admin: muster volume backups apply-retention {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_BACKUP_CHECK_FAILED, Title: "backup check failed", Severity: SeverityError, WarningIf: Unproven, Remedies: []string{
		"Repair a damaged repository with restic, or move it away. For its location: muster volume backups key {volume}",
		"Then store a backup, which repeats the check: muster volume backups create {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_BACKUP_TEST_FAILED, Title: "backup test failed", Severity: SeverityError, Remedies: []string{
		"Check the live data and the test's command. Then store another backup: muster volume backups create {volume}",
		"Test that backup: muster volume backups test {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_BACKUP_TEST_BLOCKED, Title: "backup test blocked", Severity: SeverityWarning, Remedies: []string{
		"The backup may be intact, and the leader keeps trying. After the repair, test it: muster volume backups test {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_BACKUP_CLEANUP_FAILED, Title: "backup cleanup failed", Severity: SeverityWarning, Remedies: []string{
		"The leader keeps trying. Check that all nodes can read and delete at the destination: muster swarm backup schedule show",
	}},
	{Cause: whypb.Cause_CAUSE_BACKUP_DESTINATION_SHARED, Title: "backup destination shared", Severity: SeverityWarning, Remedies: []string{
		"Shut down the cluster that is only a copy, or remove its schedule there: muster swarm backup schedule rm",
		"Then, on the cluster that stays: muster swarm backup schedule run --acknowledge",
	}},
	{Cause: whypb.Cause_CAUSE_BACKUP_MISSING, Title: "backup missing", Severity: SeverityError, WarningIf: StillWorks, Remedies: []string{
		"Find what deletes backups, such as a lifecycle rule, a script, a lost mount or a copy of this cluster.",
		"Then store new backups: muster swarm backup schedule run --acknowledge",
	}},
	{Cause: whypb.Cause_CAUSE_BACKUP_FAILED, Title: "backup failed", Severity: SeverityError, WarningIf: StillWorks, Remedies: []string{
		"Check the destination and the time of the next attempt: muster swarm backup schedule show",
		"After the repair, store a backup: muster swarm backup schedule run",
	}},
	{Cause: whypb.Cause_CAUSE_STANDBY_STALE, Title: "stale standby", Verdict: waiting, Severity: SeverityWarning, Remedies: []string{
		"Remove the cause, or choose another node: muster volume update --standby NODE {volume}",
		"If the volume's node or data is lost: muster backup restore --lost {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_FAILOVER_NOT_READY, Title: "automatic failover not ready", Verdict: waiting, Severity: SeverityWarning, Delay: time.Minute, Remedies: []string{
		"Remove the cause, or change the settings; see which apply: muster volume inspect --pretty {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_VOLUME_LEASE_AT_RISK, Title: "volume lease at risk", Verdict: waiting, Severity: SeverityWarning, Remedies: []string{
		"Use three managers, or keep the standby on a worker. Or fail over only by command: muster volume update --failover-after off {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_FAILOVER_BLOCKED, Title: "automatic failover blocked", Severity: SeverityError, Remedies: []string{
		"Bring back node {node}, or remove the cause. Or power that node off, compare the copies and fail over: muster volume failover {volume}",
	}},
	{Cause: whypb.Cause_CAUSE_FAILED_OVER, Title: "volume failed over", Verdict: waiting, Severity: SeverityWarning, Remedies: []string{
		"When node {node} is back, save the old copy of each volume: muster volume backup --node {node} {volume} > {volume}.tar",
		"Then delete them: muster volume rm --node {node} {volume}",
	}},
}
