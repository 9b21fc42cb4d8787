package policy

import (
	"cmp"

	"google.golang.org/protobuf/types/known/durationpb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Resolve completes the result of [Parse] with the defaults. A value can equal its default, so it also records whether
// the settings specify the retention. cluster is nil if the cluster has no backup schedule.
func Resolve(p *clusterpb.VolumeProtection, settings map[string]string, cluster *clusterpb.BackupSpec) {
	has := func(label string) bool { _, ok := settings[label]; return ok }
	p.UserSet = &clusterpb.VolumeProtection_UserSet{Retention: has(KeepLabel)}
	if cluster.GetVolumes() && !p.GetBackupOff() {
		p.BackupSchedule = cmp.Or(p.GetBackupSchedule(), cluster.GetSchedule())
	}
	switch {
	case p.GetBackupSchedule() == "":
		if has(KeepLabel) && !p.GetBackupOff() {
			p.Problems = append(p.Problems, "it has a retention but no backups: set --backup (label muster.backup), or remove the retention")
		}
	case cluster == nil:
		p.BackupSchedule = ""
		p.Problems = append(p.Problems, `its backups have no destination: an admin must run "muster swarm backup schedule set"`)
	case !has(KeepLabel):
		p.Retention = defaultRetention(p.GetBackupSchedule(), cluster)
	}
	if p.GetBackupTest() && cluster == nil && len(p.GetProblems()) == 0 {
		p.Problems = append(p.Problems, `its backup test has no backups to read: an admin must run "muster swarm backup schedule set"`)
	}
	switch {
	case p.GetStandby() != "":
		p.StandbyInterval = cmp.Or(p.GetStandbyInterval(), durationpb.New(defaultInterval))
	case p.GetStandbyInterval() != nil && !has(StandbyLabel):
		p.Problems = append(p.Problems, "it has a standby interval but no standby: set --standby (label muster.standby), or remove the interval")
	}
}
