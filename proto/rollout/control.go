package rollout

import (
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The transitions in this file are requested by the user. Each returns the next status of the
// service's rollout, or errdefs.ErrFailedPrecondition with the reason.

const pausedByUser = "paused by the user"

// Pause pauses a rollout that is in progress.
func Pause(svc *clusterpb.Service) (*clusterpb.UpdateStatus, error) {
	switch state := svc.GetUpdate().GetState(); {
	case IsPaused(state):
		return nil, errtext.Preconditionf("the rollout is already paused")
	case !IsUnderWay(state):
		return nil, errtext.Preconditionf("no rollout is in progress to pause")
	}
	next := pause(svc.GetUpdate(), pausedByUser)
	next.PausedByUser = true
	return next, nil
}

// Resume returns the rollout to the state it was paused in. If failed slots caused the pause, those slots are
// retried. Failures during the pause are ignored. Slots that have already started get a full progress deadline
// again.
func Resume(svc *clusterpb.Service, now time.Time) (*clusterpb.UpdateStatus, error) {
	if !IsPaused(svc.GetUpdate().GetState()) {
		return nil, errtext.Preconditionf("no rollout is paused")
	}
	next := proto.CloneOf(svc.GetUpdate())
	next.State, next.PausedFrom, next.PausedByUser = pausedFrom(next), never, false
	next.Message, next.ResumedAt = "resumed by the user"+rollbackCause(svc.GetUpdate()), timestamppb.New(now)
	if !IsRollback(next.GetState()) {
		next.Traffic, next.BakeEndsAt = nil, nil // the traffic check and the bake time start again
	}
	kept := next.GetProgress()[:0]
	for _, p := range next.GetProgress() {
		if p.GetFailed() {
			continue
		}
		kept = append(kept, p)
	}
	next.Progress = kept
	return next, nil
}

func pausedFrom(u *clusterpb.UpdateStatus) State {
	switch {
	case !HasNone(u.GetPausedFrom()):
		return u.GetPausedFrom()
	case IsRollback(u.GetState()):
		return rollbackStarted
	}
	return updating
}

// Promote promotes the canaries that are awaiting approval.
func Promote(svc *clusterpb.Service) (*clusterpb.UpdateStatus, error) {
	switch state := svc.GetUpdate().GetState(); {
	case AwaitsPromotion(state):
	case IsUnderWay(state) && IsAtCanaries(svc):
		return nil, errtext.Preconditionf("its canaries have not all run for long enough yet")
	default:
		return nil, errtext.Preconditionf("no canary is awaiting promotion")
	}
	next := proto.CloneOf(svc.GetUpdate())
	next.Promoted = true
	next.Message = "promoted by the user"
	return next, nil
}
