package update

import (
	"fmt"
	"strings"
	"time"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/pacing"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// awaitsVerdict reports whether the rollout waits for more responses. A fast rollout could otherwise replace every task
// before there are enough requests for a verdict.
func (p *planner) awaitsVerdict() bool {
	if !guard.ChecksTraffic(p.svc) {
		return false
	}
	if guard.IsWarmingUp(p.status.GetTraffic()) {
		return p.awaitsWarmUp()
	}
	limit := pacing.VerdictWait(p.status.GetTraffic())
	if limit == 0 {
		return false
	}
	var first time.Time
	for _, e := range p.status.GetProgress() {
		if at := e.GetRunningAt(); at != nil && (first.IsZero() || at.AsTime().Before(first)) {
			first = at.AsTime()
		}
	}
	end := latest(first, p.status.GetResumedAt().AsTime()).Add(limit)
	if first.IsZero() || !end.After(p.now) {
		return false
	}
	p.wake(end)
	return true
}

// awaitsLastVerdict reports whether the completion waits for more responses on a neighbor's route. These show the new version
// alone only once its last task serves.
func (p *planner) awaitsLastVerdict() bool {
	v := p.status.GetTraffic()
	if v.GetRoute() == "" || !pacing.IsDoubtful(v) || !guard.StopsForTraffic(p.svc) {
		return false
	}
	var last time.Time
	for _, e := range p.status.GetProgress() {
		last = latest(last, e.GetRunningAt().AsTime())
	}
	end := last.Add(pacing.VerdictWait(v))
	if !end.After(p.now) {
		return false
	}
	p.wake(end)
	return true
}

// awaitsWarmUp reports whether the traffic check may still end a warm-up. It never does if the route was removed.
func (p *planner) awaitsWarmUp() bool {
	end := p.status.GetTraffic().GetRetryAt().AsTime().Add(2 * guard.RetryPeriod)
	if !end.After(p.now) {
		return false
	}
	p.wake(end)
	if unserved := p.status.GetTraffic().GetUnserved(); len(unserved) > 0 {
		p.status.Blocked = guard.WithOverride(p.svc,
			"requests have failed, but the cause may be the lost node of "+strings.Join(unserved, " or ")+", so the rollout waits")
		return true
	}
	p.status.Blocked = "the first requests to the new tasks have failed, so they get time to warm up"
	if at := p.status.GetTraffic().GetWarmUpEndsAt(); at != nil {
		p.status.Blocked += " until " + at.AsTime().Format(time.DateTime+" MST")
	}
	return true
}

// trafficFailure returns the reason why the traffic check has failed the update, or "".
func (p *planner) trafficFailure() string {
	v := p.status.GetTraffic()
	if v.GetResult() != clusterpb.TrafficVerdict_RESULT_FAILED || !guard.StopsForTraffic(p.svc) {
		return ""
	}
	reason := fmt.Sprintf("the new version failed %d of %d requests, the previous one %d of %d "+
		"(a sample after the warm-up; a slower start needs a start period or a readiness check)",
		v.GetErrors(), v.GetRequests(), v.GetPreviousErrors(), v.GetPreviousRequests())
	if v.GetRoute() != "" {
		reason = describeRouteFailure(p.svc, v)
	}
	if guard.HasOnlyErrors(v) {
		return reason
	}
	return guard.WithOverride(p.svc, reason)
}

// describeRouteFailure describes a verdict that is based on the route of another service.
func describeRouteFailure(svc *clusterpb.Service, v *clusterpb.TrafficVerdict) string {
	text := fmt.Sprintf("with the new version of %s, %d of %d requests to %s failed, and %d of %d before the deploy",
		svc.GetSpec().GetName(), v.GetErrors(), v.GetRequests(), strings.TrimSuffix(v.GetRoute(), "/"), v.GetPreviousErrors(), v.GetPreviousRequests())
	if others := v.GetOtherSuspects(); len(others) > 0 {
		text += " (the cause may also be the update of " + strings.Join(others, " or ") + ")"
	}
	return text
}

// mayBeBlameless reports whether a service with data has failed for errors that another service may have caused. A rollback
// could then damage the data without ending the errors.
func (p *planner) mayBeBlameless() bool {
	return p.trafficFailure() != "" && len(p.status.GetTraffic().GetOtherSuspects()) > 0 && guard.MayMigrate(p.svc)
}

// pausedByTraffic reports whether the update is paused, and the traffic check has failed it or is still in doubt.
func (p *planner) pausedByTraffic() bool {
	inDoubt := guard.IsWarmingUp(p.status.GetTraffic()) && guard.StopsForTraffic(p.svc)
	return rollout.IsPaused(p.status.GetState()) && (inDoubt || p.trafficFailure() != "")
}
