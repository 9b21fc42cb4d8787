package human

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/retention"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

// VolumeBackup returns the age of a volume's last backup: "2 hours ago". It returns "" if the volume has neither a backup
// nor a backup setting.
func VolumeBackup(v *controlpb.VolumeView, now time.Time) string {
	age := Ago(v.GetBackup().GetLastSuccess().GetAt(), now)
	switch scheduled := v.GetProtection().GetBackupSchedule() != ""; {
	case scheduled && v.GetBackup().GetFailures() > 0:
		return cmp.Or(age, "none") + " (failing)"
	case tornCopies(v).Backup:
		return cmp.Or(age, "none yet") + mayBeTorn
	case scheduled:
		return cmp.Or(age, "none yet")
	case age != "":
		return age + " (not scheduled)"
	case v.GetProtection().GetBackupExternal():
		return policy.External
	case v.GetProtection().GetBackupOff():
		return policy.Off
	}
	return ""
}

// VolumeStandby returns the node and the age of a volume's standby: "w2, 40 seconds ago". It returns "" if there is none.
func VolumeStandby(v *controlpb.VolumeView, now time.Time) string {
	s := v.GetStandby()
	node := cmp.Or(s.GetHostname(), v.GetProtection().GetStandby())
	if node == "" {
		return ""
	}
	for _, h := range v.GetHolders() {
		if s.GetRound() == nil && h.GetHostname() == node && volume.HasData(h.GetVolume()) && !volume.Superseded(v.GetVolume(), h.GetNodeId()) {
			return "none (" + node + " has the volume)"
		}
	}
	status := node + ", " + cmp.Or(Ago(s.GetRound().GetCapturedAt(), now), "no copy yet")
	if v.GetProtection().GetStandbyAuto() && s != nil {
		status += " (auto)"
	}
	if s.GetStale() {
		status += " (stale)"
	}
	if s.GetObstacle() != "" {
		status += " (unusable)"
	}
	if tornCopies(v).Standby {
		status += mayBeTorn
	}
	return status
}

const mayBeTorn = " (may be torn)"

func tornCopies(v *controlpb.VolumeView) policy.Torn {
	return policy.TornCopies(v.GetProtection(), v.GetStandby().GetRound(), v.GetBackup().GetLastSuccess())
}

// VolumeProtection returns the titles and values that describe a volume's backups and standby. Values may be empty.
func VolumeProtection(v *controlpb.VolumeView, now time.Time) [][2]string {
	var backups, interval, transfer, failover, pause string
	p := v.GetProtection()
	if p.GetBackupSchedule() != "" {
		backups = strings.TrimPrefix(p.GetBackupSchedule(), "@") + ", keep " + policy.FormatRetention(p.GetRetention())
	}
	if d := v.GetVolume().GetStandby().GetInterval(); d != nil || p.GetStandby() != "" {
		interval = cmp.Or(d, p.GetStandbyInterval()).AsDuration().String()
	}
	switch r := v.GetStandby().GetRound(); {
	case v.GetStandby().GetReceivedBytes() > 0:
		transfer = "running, " + Memory(v.GetStandby().GetReceivedBytes()) + " received"
	case r != nil:
		transfer = fmt.Sprintf("%s received, writers paused for %s", Memory(r.GetReceivedBytes()), r.GetPause().AsDuration().Round(time.Millisecond))
	}
	if p.GetFailoverAfter() != nil {
		failover = fmt.Sprintf("automatic after %s, if the standby is at most %s old", p.GetFailoverAfter().AsDuration(), p.GetFailoverMaxAge().AsDuration())
	} else if lease := v.GetVolume().GetStandby().GetLease(); lease != nil {
		failover = fmt.Sprintf("automatic after %s, with the other volumes of its tasks", lease.AsDuration())
	}
	if p.GetMaxPause() != nil {
		pause = p.GetMaxPause().AsDuration().String()
	}
	return [][2]string{
		{"Backups", backups},
		{"Former retention", retention.Wait(v.GetFormerRetentions()).String()},
		{"Last backup", VolumeBackup(v, now)},
		{"Backup test", backupTestSetting(p)},
		{"Last test passed", VolumeBackupTest(v, now)},
		{"Standby", VolumeStandby(v, now)},
		{"Standby interval", interval},
		{"Standby round", transfer},
		{"Failover", failover},
		{"Max pause", pause},
		{"Restore", volumeRestore(v, now)},
	}
}

func volumeRestore(v *controlpb.VolumeView, now time.Time) string {
	r := v.GetVolume().GetRestore()
	if r == nil {
		return ""
	}
	status := Printable(volume.DescribeRestore(r))
	if r.GetCapturedAt() != nil {
		status += " (data captured " + Ago(r.GetCapturedAt(), now) + ")"
	}
	return status
}

// VolumeWarnings returns the reasons why a volume's backups or standby do not work.
func VolumeWarnings(v *controlpb.VolumeView) (warnings []string) {
	warnings = append(tornCopies(v).Warnings(), v.GetProtection().GetProblems()...)
	if b := v.GetBackup(); b.GetFailures() > 0 {
		warnings = append(warnings, "the last backup failed: "+Printable(b.GetLastFailure().GetErr()))
	}
	warnings = append(warnings, backupTestWarnings(v)...)
	if problem := v.GetStandby().GetProblem(); problem != "" {
		warnings = append(warnings, "the standby is not being refreshed: "+Printable(problem))
	}
	if obstacle := v.GetStandby().GetObstacle(); obstacle != "" {
		warnings = append(warnings, "a failover to the standby would be rejected: "+Printable(obstacle))
	} else if obstacle := v.GetStandby().GetAutomaticObstacle(); obstacle != "" {
		warnings = append(warnings, "it cannot fail over automatically: "+Printable(obstacle))
	}
	return warnings
}
