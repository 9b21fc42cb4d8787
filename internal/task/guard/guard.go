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

// ChecksPorts reports whether the port check applies to a service's current rollout.
func ChecksPorts(svc *clusterpb.Service) bool {
	return listening.IsChecked(svc.GetSpec()) && !svc.GetUpdate().GetIgnoreGuards()
}

// ChecksTraffic reports whether the traffic check applies to a service's current rollout.
func ChecksTraffic(svc *clusterpb.Service) bool {
	return !svc.GetSpec().GetUpdate().GetIgnoreTraffic() && !svc.GetUpdate().GetIgnoreGuards()
}

// StopsForTraffic reports whether the traffic check may hold or fail a service's current rollout. Only a rollback is exempt,
// because it is the way out of a bad release. Its verdict is still reported.
func StopsForTraffic(svc *clusterpb.Service) bool {
	return ChecksTraffic(svc) && !rollout.IsRollback(svc.GetUpdate().GetState())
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

// HasMoreErrors reports whether the traffic check finds a service's current spec clearly worse than the one before it.
func HasMoreErrors(svc *clusterpb.Service) bool {
	u := svc.GetUpdate()
	// An automatic rollback carries the verdict on the update that it undoes.
	return u.GetTraffic().GetResult() == clusterpb.TrafficVerdict_RESULT_FAILED && !u.GetAutomaticRollback() && ChecksTraffic(svc)
}

// HasOnlyErrors reports whether a version has failed the traffic check without a single good response. Nobody should be
// advised to continue with it.
func HasOnlyErrors(v *clusterpb.TrafficVerdict) bool {
	return v.GetResult() == clusterpb.TrafficVerdict_RESULT_FAILED && v.GetErrors() == v.GetRequests()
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
