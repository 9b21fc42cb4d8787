// Package rollout contains the pure rules for rollouts: the meaning of their states, the
// transitions between them, and rollback targets. The updater, the API, the state machine and the
// client all use them.
package rollout

import clusterpb "github.com/muster/muster/proto/cluster/v1"

// State is the phase of a rollout. A service that was never updated has STATE_UNSPECIFIED.
type State = clusterpb.UpdateStatus_State

const (
	never             = clusterpb.UpdateStatus_STATE_UNSPECIFIED
	updating          = clusterpb.UpdateStatus_STATE_UPDATING
	canaries          = clusterpb.UpdateStatus_STATE_CANARY
	paused            = clusterpb.UpdateStatus_STATE_PAUSED
	completed         = clusterpb.UpdateStatus_STATE_COMPLETED
	rollbackStarted   = clusterpb.UpdateStatus_STATE_ROLLBACK_STARTED
	rollbackPaused    = clusterpb.UpdateStatus_STATE_ROLLBACK_PAUSED
	rollbackCompleted = clusterpb.UpdateStatus_STATE_ROLLBACK_COMPLETED
)

// HasNone reports whether the service was never updated.
func HasNone(s State) bool { return s == never }

// TakesSlots reports whether more slots may be updated to the new spec.
func TakesSlots(s State) bool { return s == updating || s == rollbackStarted }

// AwaitsPromotion reports whether all canaries run and wait for approval.
func AwaitsPromotion(s State) bool { return s == canaries }

// IsUnderWay reports whether the rollout is neither paused nor over: it is updating slots, or its
// canaries are awaiting promotion.
func IsUnderWay(s State) bool { return TakesSlots(s) || AwaitsPromotion(s) }

// IsPaused reports whether the rollout was paused, by the user or by too many failures. Only the
// user can resume it.
func IsPaused(s State) bool { return s == paused || s == rollbackPaused }

// IsOver reports whether the rollout has finished, meaning that every slot is up to date or will not be retried. It is
// also true if there was never a rollout.
func IsOver(s State) bool { return s == never || s == completed || s == rollbackCompleted }

// IsRollback reports whether the rollout is a rollback, in progress or completed.
func IsRollback(s State) bool {
	return s == rollbackStarted || s == rollbackPaused || s == rollbackCompleted
}

// DockerName returns the name of a state in the Engine API and in events, or "" if there was no rollout.
// The name "canary" does not exist in Docker.
func DockerName(s State) string {
	switch s {
	case updating:
		return "updating"
	case canaries:
		return "canary"
	case paused:
		return "paused"
	case completed:
		return "completed"
	case rollbackStarted:
		return "rollback_started"
	case rollbackPaused:
		return "rollback_paused"
	case rollbackCompleted:
		return "rollback_completed"
	case never:
	}
	return ""
}

// Name returns the display name of a rollout that is not over, and "" otherwise.
func Name(s State) string {
	switch s {
	case updating:
		return "updating"
	case canaries:
		return "canary"
	case paused:
		return "update paused"
	case rollbackStarted:
		return "rolling back"
	case rollbackPaused:
		return "rollback paused"
	case completed, rollbackCompleted, never:
	}
	return ""
}
