package backup

import (
	"slices"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/proto/volume"
	"github.com/muster/muster/raftstore/state"
)

const (
	// startupTime is how long a writer without a health check must have run. A database creates its files in that time.
	startupTime = 30 * time.Second
	// longestStartup limits the wait of a first backup, because a service that is never healthy may still store data.
	longestStartup = 15 * time.Minute
	// followUpAge is the age at which a new copy gets another backup, which has the data from the service's setup.
	followUpAge = 45 * time.Minute
	// startupPeriod is how often a waiting first backup is planned again, because tasks trigger no plan.
	startupPeriod = time.Second
)

// awaitsStartup reports whether the first scheduled backup of a new copy must wait for its writers.
func (inv *inventory) awaitsStartup(s *source) bool {
	created := s.copy.GetCreatedAt().AsTime()
	isNew := s.node != nil && inv.now.Sub(created).Abs() < longestStartup // the node's clock may be ahead
	set, _ := state.BackupSet(inv.st, s.name)
	series := s.series(inv.st)
	isFirst := series.GetStatus() == nil && set.GetMissingIndex() <= series.GetIndex() // a missing backup clears the status
	if !isNew || !isFirst {
		return false
	}
	if inv.hasReceivedData(s) {
		return inv.now.Sub(created).Abs() < startupTime && inv.awaitsDeploy(s.name)
	}
	if volume.On(s.node, s.name).GetStandalone() { // the state has no standalone containers
		return inv.now.Sub(created).Abs() < startupTime
	}
	inGroup := func(name string) bool { return slices.Contains(s.group, name) }
	for t := range inv.st.TasksOn(s.node.GetId()) {
		writes := lifecycle.Wanted(t) && slices.ContainsFunc(spec.WritableVolumes(t, s.node), inGroup)
		if writes && !hasStarted(t, s.node, inv.now) {
			return true
		}
	}
	return false
}

// hasReceivedData reports whether a restore or a failover has filled a copy. Its first backup is urgent, because a
// recovery would otherwise find only the backups of the data that was given up.
func (inv *inventory) hasReceivedData(s *source) bool {
	v, _ := inv.st.Volume(s.name)
	hasArrived := v.GetMove().GetPhase() == volume.Done && v.GetMove().GetTarget() == s.node.GetId()
	return s.isRestored(v) || hasArrived
}

// isRestored reports whether the volume's last restore has filled the copy on the source's node.
func (s *source) isRestored(v *clusterpb.Volume) bool {
	return v.GetRestore().GetPhase() == volume.RestoreDone && v.GetRestore().GetNodeId() == s.node.GetId()
}

// awaitsDeploy reports whether a restore has created a stack's volume that no service mounts yet. A backup would have no
// definition, and the deploy usually follows within seconds.
func (inv *inventory) awaitsDeploy(name string) bool {
	v, _ := inv.st.Volume(name)
	return v.GetRestore().GetCreates() && stack.Of(v.GetSpec()) != "" && len(inv.st.VolumeUsers()[name]) == 0
}

func hasStarted(t *clusterpb.Task, n *clusterpb.Node, now time.Time) bool {
	isHealthy := t.GetStatus().GetHealth().GetState() == clusterpb.HealthStatus_STATE_HEALTHY
	return lifecycle.TakesConnections(t, n) && (isHealthy || now.Sub(t.GetRunningAt().AsTime()) >= startupTime)
}

// followUp returns the time of the extra backup of a new copy, if that precedes the scheduled time.
func (s *source) followUp(status *clusterpb.BackupStatus, scheduled time.Time) time.Time {
	created := s.copy.GetCreatedAt().AsTime()
	isEarly := s.copy != nil && status.GetLastSuccess().GetAt().AsTime().Sub(created).Abs() < followUpAge
	if due := created.Add(followUpAge); isEarly && status.GetFailures() == 0 && due.Before(scheduled) {
		return due
	}
	return scheduled
}
