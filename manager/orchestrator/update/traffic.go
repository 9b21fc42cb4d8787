package update

import (
	"fmt"
	"time"

	"github.com/muster/muster/internal/task/pacing"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

// awaitsVerdict reports whether the update holds still for more responses. A fast rollout could otherwise replace every
// task before there are enough requests for a verdict.
func (p *planner) awaitsVerdict() bool {
	limit := pacing.VerdictWait(p.status.GetTraffic())
	if limit == 0 || p.cfg.GetIgnoreTraffic() {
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

// trafficFailure returns the reason why the traffic check has failed the update, or "". A rollback only carries the
// verdict on the update that it undoes.
func (p *planner) trafficFailure() string {
	v := p.status.GetTraffic()
	if v.GetResult() != clusterpb.TrafficVerdict_RESULT_FAILED || rollout.IsRollback(p.status.GetState()) {
		return ""
	}
	return fmt.Sprintf("the new version failed %d of %d requests, the previous one %d of %d",
		v.GetErrors(), v.GetRequests(), v.GetPreviousErrors(), v.GetPreviousRequests())
}

// pausedByTraffic reports whether the update is paused, and the traffic check has failed it.
func (p *planner) pausedByTraffic() bool {
	return rollout.IsPaused(p.status.GetState()) && p.trafficFailure() != ""
}
