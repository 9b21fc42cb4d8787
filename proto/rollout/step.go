package rollout

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Begin returns the initial status of an update or rollback that starts now. The updater fills in
// the rest.
func Begin(rollback bool, message string, now time.Time) *clusterpb.UpdateStatus {
	next := &clusterpb.UpdateStatus{State: updating, StartedAt: timestamppb.New(now), Message: message}
	if rollback {
		next.State = rollbackStarted
	}
	return next
}

// The transitions below are made by the updater. Each returns the next status and does not modify
// u.

// Await makes the rollout wait for approval after all canaries have passed.
func Await(u *clusterpb.UpdateStatus, message string) *clusterpb.UpdateStatus {
	next := proto.CloneOf(u)
	next.State, next.Message = canaries, message
	return next
}

// Proceed resumes updating slots after the canaries were promoted.
func Proceed(u *clusterpb.UpdateStatus) *clusterpb.UpdateStatus {
	next := proto.CloneOf(u)
	if AwaitsPromotion(u.GetState()) {
		next.State = updating
	}
	return next
}

// Reconsider moves a rollout from awaiting approval back to creating canaries. It is used when a canary was lost
// with its node or when the requested canaries changed.
func Reconsider(u *clusterpb.UpdateStatus) *clusterpb.UpdateStatus {
	next := Proceed(u)
	next.Message = ""
	return next
}

// Respecified returns the service's rollout status after a spec change that starts no new rollout. If the new spec
// changes the canary count or the replica count, the rollout stops awaiting approval and returns to creating canaries.
// Otherwise a promotion could approve canaries that never ran.
func Respecified(old *clusterpb.Service, next *clusterpb.ServiceSpec) *clusterpb.UpdateStatus {
	u, was := old.GetUpdate(), old.GetSpec()
	switch {
	case was.GetUpdate().GetCanary() == next.GetUpdate().GetCanary() &&
		was.GetReplicated().GetReplicas() == next.GetReplicated().GetReplicas():
		return u
	case u.GetPromoted():
		return u
	case AwaitsPromotion(u.GetState()):
		return Reconsider(u)
	case u.GetPausedFrom() == canaries:
		u = proto.CloneOf(u)
		u.PausedFrom = updating
	}
	return u
}

// Approve promotes the canaries according to the service's policy, and proceeds.
func Approve(u *clusterpb.UpdateStatus) *clusterpb.UpdateStatus {
	next := Proceed(u)
	next.Promoted, next.Message = true, "canaries promoted"
	return next
}

// GiveUp pauses a rollout that has too many failures.
func GiveUp(u *clusterpb.UpdateStatus, reason string) *clusterpb.UpdateStatus {
	operation := "update"
	if IsRollback(u.GetState()) {
		operation = "rollback"
	}
	return pause(u, operation+" paused: "+reason)
}

// The status message of an automatic rollback contains the failure that caused it. Initially the message is
// rollbackPrefix followed by the failure. A later step that replaces the message appends causeSeparator and the
// failure.
const (
	rollbackPrefix = "rolled back: "
	causeSeparator = ", after: "
)

// rollbackCause returns the suffix that carries the cause of an automatic rollback over to its next
// status message. It returns "" for any other rollout.
func rollbackCause(u *clusterpb.UpdateStatus) string {
	reason, found := strings.CutPrefix(u.GetMessage(), rollbackPrefix)
	if !found {
		_, reason, found = strings.Cut(u.GetMessage(), causeSeparator)
	}
	if !found || !IsRollback(u.GetState()) {
		return ""
	}
	return causeSeparator + reason
}

// HasFailed reports whether a rollout was paused or rolled back because of failures, rather than by a user.
func HasFailed(u *clusterpb.UpdateStatus) bool {
	// Before state format 5, only the message records the cause.
	automatic := u.GetAutomaticRollback() || rollbackCause(u) != ""
	byUser := u.GetPausedByUser() || u.GetMessage() == pausedByUser
	return automatic || IsPaused(u.GetState()) && !byUser
}

// TurnBack returns the status of a rollback that replaces the failed rollout u. The status carries the
// version of u, so that it is stored only if u has not changed meanwhile.
func TurnBack(u *clusterpb.UpdateStatus, reason string, now time.Time) *clusterpb.UpdateStatus {
	return &clusterpb.UpdateStatus{
		State: rollbackStarted, AutomaticRollback: true, StartedAt: timestamppb.New(now), Message: rollbackPrefix + reason, Version: u.GetVersion(),
	}
}

// Strand pauses a rollout that cannot be rolled back because the earlier spec is no longer usable.
// u is the result of TurnBack.
func Strand(u *clusterpb.UpdateStatus, cause error) *clusterpb.UpdateStatus {
	next := proto.CloneOf(u)
	next.State, next.PausedFrom = paused, updating // the service still has the new spec, so only the update can resume
	next.AutomaticRollback, next.Message = false, "cannot roll back: "+cause.Error()
	return next
}

// Complete ends a rollout in which every slot is done or will not be retried.
func Complete(u *clusterpb.UpdateStatus, now time.Time) *clusterpb.UpdateStatus {
	next := proto.CloneOf(u)
	next.State, next.Message = completed, "update completed"
	if IsRollback(u.GetState()) {
		next.State, next.Message = rollbackCompleted, "rollback completed"
	}
	if n := Failed(u); n > 0 {
		next.Message += fmt.Sprintf(", %d of %d slots failed", n, max(int(u.GetSlots()), n))
	}
	next.Message += rollbackCause(u)
	next.CompletedAt = timestamppb.New(now)
	return next
}

func pause(u *clusterpb.UpdateStatus, message string) *clusterpb.UpdateStatus {
	next := proto.CloneOf(u)
	next.State, next.PausedFrom = paused, u.GetState()
	if IsRollback(u.GetState()) {
		next.State = rollbackPaused
	}
	next.Message = message + rollbackCause(u)
	return next
}
