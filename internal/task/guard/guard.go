// Package guard decides which rollouts the port check and the traffic check may stop, and describes their objections.
// manager/orchestrator/update/DESIGN.md explains the rules.
package guard

import (
	"cmp"
	"fmt"
	"iter"
	"time"

	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
)

// Change classifies a rollout by what is known about its spec.
type Change int

const (
	// NewVersion is a version that has not passed, or that was rolled back afterwards.
	NewVersion Change = iota
	// Restart replaces the tasks of the last complete rollout with equivalent ones.
	Restart
	// Return restores an earlier version, by a rollback or by any other update. The port check does not stop it.
	Return
)

// ChangeOf classifies a service's current rollout.
func ChangeOf(svc *clusterpb.Service) Change {
	switch v := version.Current(svc); {
	case rollout.IsRollback(svc.GetUpdate().GetState()):
		return Return
	case v.IsRestarted():
		return Restart
	case v.Kind == version.New:
		return NewVersion
	}
	return Return
}

// IsRotation reports whether a service's rollout changes nothing but the revisions of its secrets and configs.
func IsRotation(svc *clusterpb.Service) bool {
	before := rollout.Retreat(svc)
	if before != nil {
		before.Files = svc.GetFiles()
	}
	return version.Same(before, rollout.Present(svc))
}

// ChecksPorts reports whether the port check applies to a service's current rollout.
func ChecksPorts(svc *clusterpb.Service) bool {
	return listening.IsChecked(svc.GetSpec()) && !svc.GetUpdate().GetIgnoreGuards()
}

// ChecksTraffic reports whether the traffic check applies to a service's current rollout.
func ChecksTraffic(svc *clusterpb.Service) bool {
	return !svc.GetSpec().GetUpdate().GetIgnoreTraffic() && !svc.GetUpdate().GetIgnoreGuards()
}

// Override returns the command that turns off the guards of a service's current rollout.
func Override(svc *clusterpb.Service) string {
	return "muster service resume --ignore-guards " + svc.GetSpec().GetName()
}

// WithOverride appends the way out to the objection of a guard. It does not during an automatic rollback, because the
// command would then deploy the failed version again.
func WithOverride(svc *clusterpb.Service, objection string) string {
	if svc.GetUpdate().GetAutomaticRollback() {
		return objection
	}
	return fmt.Sprintf("%s; to continue anyway, run %q", objection, Override(svc))
}

// ServingSince returns when a task last began to serve: it became ready, recovered from a crash, or opened a port.
func ServingSince(t *clusterpb.Task) time.Time {
	ready := cmp.Or(t.GetRecoveredAt(), t.GetRunningAt(), t.GetStatus().GetAppliedAt()).AsTime()
	if changed := t.GetPortsChangedAt().AsTime(); changed.After(ready) {
		return changed
	}
	return ready
}

// IsWarmingUp reports whether the traffic check has not yet decided if the first errors of a version are a warm-up.
func IsWarmingUp(v *clusterpb.TrafficVerdict) bool {
	return v.GetResult() == clusterpb.TrafficVerdict_RESULT_WARMING_UP || v.GetResult() == clusterpb.TrafficVerdict_RESULT_RETRYING
}

// RetryPeriod is the longest wait for responses after a warm-up.
const RetryPeriod = 30 * time.Second

// HasMoreErrors reports whether the traffic check finds a service's current spec clearly worse than the one before it.
func HasMoreErrors(svc *clusterpb.Service) bool {
	u := svc.GetUpdate()
	// An automatic rollback carries the verdict on the update that it undoes.
	return u.GetTraffic().GetResult() == clusterpb.TrafficVerdict_RESULT_FAILED && !u.GetAutomaticRollback() && ChecksTraffic(svc)
}

// HasPaused reports whether a guard has paused a service's update. tasks must include those of the failed slots.
func HasPaused(svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task]) bool {
	if svc.GetUpdate().GetState() != clusterpb.UpdateStatus_STATE_PAUSED {
		return false
	}
	for t := range tasks {
		e := rollout.Progress(svc.GetUpdate(), t.GetSlot())
		if e.GetFailed() && e.GetTaskId() == t.GetId() && lifecycle.Serving(t) && listening.MissesPort(t) {
			return true
		}
	}
	return HasMoreErrors(svc)
}
