package update

import (
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// promote moves a rollout past its canary phase. Once all canaries have passed their monitor
// period, they wait for approval by the user or the policy.
//
// The state machine switches over in the same step that records the approval: the new tasks become regular tasks and
// the old tasks are requested to stop. In a blue-green update, the mesh therefore never routes to the old and the new
// tasks at the same time.
func (p *planner) promote() {
	switch {
	case !p.inCanaryPhase():
		p.status = proceed(p.status, p.hasCanaries())
	case canariesLackReplicas(p.svc, p.slots, p.dates):
		p.status = setWaitMessage(p.status, "it has no replicas: canaries start once it is scaled up")
	case !p.canariesPassed():
		if rollout.AwaitsPromotion(p.status.GetState()) { // a canary was lost with its node, or scaling needs more
			p.status = rollout.Reconsider(p.status)
		}
	case p.cfg.GetPromote() == clusterpb.UpdateConfig_PROMOTE_AUTO:
		p.status = rollout.Approve(p.status)
	default:
		text := "1 canary runs and waits to be promoted"
		if n := len(p.status.GetProgress()); n > 1 {
			text = fmt.Sprintf("%d canaries run and wait to be promoted", n)
		}
		if p.blueGreen() {
			text += "; they get no connections until then"
		}
		p.status = setWaitMessage(p.status, text)
	}
}

// proceed continues a rollout that has no canaries, or is past its canary phase.
func proceed(u *clusterpb.UpdateStatus, canaries bool) *clusterpb.UpdateStatus {
	if rollout.AwaitsPromotion(u.GetState()) {
		if u.GetPromoted() {
			u = rollout.Proceed(u)
		} else {
			u = rollout.Reconsider(u)
		}
	}
	if canaries {
		u = rollout.Approve(u)
	}
	return u
}

// setWaitMessage sets the message that explains what the canaries currently wait for.
func setWaitMessage(u *clusterpb.UpdateStatus, text string) *clusterpb.UpdateStatus {
	if rollout.AwaitsPromotion(u.GetState()) && u.GetMessage() == text {
		return u
	}
	return rollout.Await(u, text)
}

// canariesLackReplicas reports whether the rollout needs canaries but cannot run them, because the service has no
// replicas. Canaries are needed only if the new spec would change the service's tasks.
func canariesLackReplicas(svc *clusterpb.Service, slots []slot.Slot, dates *slot.Dates) bool {
	if svc.GetSpec().GetReplicated().GetReplicas() > 0 || len(slots) > 0 {
		return false
	}
	return dates.OutOfDate(slot.TemplateForNew(svc, slots).Task("", slot.Slot{}, time.Time{}))
}

// canariesPassed reports whether all canaries exist and have served for long enough.
func (p *planner) canariesPassed() bool {
	started, waiting := len(p.status.GetProgress()), len(p.waiting())
	if started == 0 || waiting > 0 && p.slotsToStart(waiting) > 0 {
		return false
	}
	return !slices.ContainsFunc(p.status.GetProgress(), func(e *clusterpb.SlotUpdate) bool { return e.GetDoneAt() == nil })
}
