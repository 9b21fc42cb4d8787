package policy

import (
	"cmp"
	"fmt"
	"time"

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
	resolveFailover(p, settings)
}

const (
	// shortestDefaultAge is the lowest maximum age without FailoverMaxAgeLabel.
	shortestDefaultAge = 5 * time.Minute
	// longestIncludedDelay is the longest failover delay that leaves enough of the default age for a slow round.
	longestIncludedDelay = time.Minute
)

// defaultMaxAge returns the maximum age without FailoverMaxAgeLabel. The age counts until the end of the delay.
func defaultMaxAge(interval, delay time.Duration) time.Duration {
	age := max(shortestDefaultAge, 2*interval)
	if delay > longestIncludedDelay {
		return age + delay
	}
	return age
}

// FailsOver reports whether labels request an automatic failover.
func FailsOver(labels map[string]string) bool { return cmp.Or(labels[FailoverAfterLabel], Off) != Off }

// resolveFailover completes the failover settings of a policy whose standby is resolved.
func resolveFailover(p *clusterpb.VolumeProtection, settings map[string]string) {
	interval := p.GetStandbyInterval().AsDuration()
	switch {
	case p.GetFailoverAfter() != nil && p.GetStandby() != "":
		p.FailoverMaxAge = cmp.Or(p.GetFailoverMaxAge(), durationpb.New(defaultMaxAge(interval, p.GetFailoverAfter().AsDuration())))
		if age := p.GetFailoverMaxAge().AsDuration(); age <= interval {
			p.Problems = append(p.Problems, fmt.Sprintf("its standby is refreshed every %s, so it cannot stay younger than %s: "+
				"raise --failover-max-age, or lower --standby-interval", interval, age))
		}
		return
	case p.GetFailoverAfter() != nil && settings[StandbyLabel] == "":
		p.Problems = append(p.Problems, "it has an automatic failover but no standby: set --standby (label muster.standby), or --failover-after off")
	case p.GetFailoverMaxAge() != nil && settings[FailoverAfterLabel] == "":
		p.Problems = append(p.Problems, "it has a maximum age but no automatic failover: set --failover-after (label "+FailoverAfterLabel+"), or remove the age")
	}
	p.FailoverAfter, p.FailoverMaxAge = nil, nil
}

// AgeWarning returns a warning if the maximum age blocks some or all automatic failovers, or "". It is not among the
// problems, which reject a write: earlier releases accept such settings, and did not count the delay.
func AgeWarning(p *clusterpb.VolumeProtection) string {
	age, delay, interval := p.GetFailoverMaxAge().AsDuration(), p.GetFailoverAfter().AsDuration(), p.GetStandbyInterval().AsDuration()
	if p.GetFailoverAfter() == nil || age <= interval || age > delay+interval {
		return ""
	}
	extent := "some automatic failovers"
	if age <= delay {
		extent = "every automatic failover"
	}
	return fmt.Sprintf("--failover-max-age %s blocks %s, because the age includes the delay of %s and up to %s since the last round: set more than %s",
		age, extent, delay, interval, delay+interval)
}
