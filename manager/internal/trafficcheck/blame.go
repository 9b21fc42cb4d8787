package trafficcheck

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/manager/internal/routetraffic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
)

const (
	// afterGap is how long the errors of a gap still hold the updater, until there are responses from after the gap.
	afterGap = 3 * time.Second
	// longGap is the age of the first new task from which a gap holds the updater as a warm-up. The updater's wait for a
	// doubtful verdict would otherwise expire.
	longGap = 20 * time.Second
)

// chooseTrial returns the trial that decides about the rollout, or false if no route has evidence. An objection stays
// with its route, so that good responses on another route cannot refute it. Otherwise the worst route decides.
func (d deploy) chooseTrial(own trial, r round) (trial, bool) {
	var trials []trial
	if len(routetraffic.Routes(d.st, d.svc)) > 0 || own.stored != nil && own.stored.GetRoute() == "" {
		trials = append(trials, d.withDeployBaseline(own, r.beforeDeploy))
	}
	objects := isFailed(own.stored) || guard.IsWarmingUp(own.stored)
	for _, other := range r.others {
		if t := d.trialOn(other, own); len(t.previous) > 0 || objects && other.route == own.stored.GetRoute() {
			trials = append(trials, t)
		}
	}
	switch i := slices.IndexFunc(trials, func(t trial) bool { return t.route == own.stored.GetRoute() }); {
	case len(trials) == 0:
		return own, false
	case len(trials) == 1:
		return trials[0], true
	case objects && i >= 0:
		return trials[i], true
	}
	weights := make(map[string][]int, len(trials))
	for _, t := range trials {
		t, _ = d.withoutGaps(t)
		weights[t.route] = t.weight()
	}
	return slices.MaxFunc(trials, func(a, b trial) int { return slices.Compare(weights[a.route], weights[b.route]) }), true
}

// withDeployBaseline compares the last server of a deploy with the responses from before that deploy, if its outgoing version
// was failing. No other rollout is left to report that the site is down.
func (d deploy) withDeployBaseline(own trial, beforeDeploy []response) trial {
	isUnfinishedOrAccepted := func(other *clusterpb.Service) bool {
		return other.GetUpdate().GetState() != clusterpb.UpdateStatus_STATE_COMPLETED || other.GetUpdate().GetIgnoreGuards()
	}
	if len(beforeDeploy) == 0 || own.overlapping || len(d.servers()) == 0 || slices.ContainsFunc(d.servers(), isUnfinishedOrAccepted) {
		return own
	}
	if tail := tailOf(own.previous); 2*len(without(tail, response.isServed)) >= len(tail) {
		own.previous, own.inheritsErrors = beforeDeploy, true
	}
	return own
}

// weight ranks a trial: by its objection, and then by its number of requests. Without an objection, the service's own
// requests are the best evidence. The route of the stored verdict is the next best, because a change costs a raft write.
func (t trial) weight() []int {
	v, rank := judge(t.evidence), 0
	requests := int(v.GetRequests() + v.GetPreviousRequests())
	switch {
	case isFailed(v):
		rank = 4
	case pacing.IsDoubtful(v):
		rank = 3
	case requests == 0:
	case t.route == "":
		rank = 2
	case t.route == t.stored.GetRoute():
		rank = 1
	}
	return []int{rank, requests}
}

// withoutGaps returns a trial without the requests before the end of the last gap, and that gap. They stay until afterGap has
// passed. While both versions serve the same route, a gap affects them alike, and needs no rule.
func (d deploy) withoutGaps(t trial) (trial, gap) {
	if t.overlapping {
		return t, gap{}
	}
	gaps := append(slices.Clip(d.gaps()), d.loss.gap)
	if t.route != "" {
		gaps = append(gaps, d.gapOf(d.svc))
	}
	last := lastGap(gaps)
	if !last.isRecent(t.now) {
		t.next = during(t.next, period{last.end.Add(propagation), t.now}, t.now)
	}
	return t, last
}

func (g gap) isRecent(now time.Time) bool { return g.end.Add(afterGap).After(now) }

// verdict returns the verdict on a rollout in progress. Errors that another service may explain hold the rollout, but do not
// fail it.
func (d deploy) verdict(t trial) *clusterpb.TrafficVerdict {
	t, last := d.withoutGaps(t)
	isLong := last.isOpen && t.now.Sub(d.firstStart()) >= longGap
	if last.isRecent(t.now) && !isLong && !guard.IsWarmingUp(t.stored) {
		return t.unjudged()
	}
	v := proto.CloneOf(t.verdict())
	v.Route = t.route
	if !isFailed(v) || t.overlapping {
		return v
	}
	if predatesLoss := len(t.next) == 0 && !d.loss.gap.end.IsZero(); predatesLoss { // no request has repeated the stored errors
		return t.unjudged()
	}
	// The clients of a neighbor need some time to reconnect, and the neighbor may warm up.
	warmAt := d.warmAt()
	if last.isRecent(t.now) || t.now.Add(-t.elapsed).Before(warmAt) || d.awaitsStatelessSuspect() {
		v = t.waitingUntil(v, t.now.Add(firstRetry))
		v.WarmUpEndsAt = timestamppb.New(later(warmAt, v.GetRetryAt().AsTime()))
		v.Unserved = d.loss.unserved
	} else if t.route != "" {
		v.OtherSuspects = d.otherSuspects()
	} else {
		v.OtherSuspects = d.upstreamSuspects(t)
	}
	return v
}

// unjudged returns a verdict that has the trial's counts, but does not fail the version.
func (t trial) unjudged() *clusterpb.TrafficVerdict {
	v := judge(t.evidence)
	if isFailed(v) {
		v.Result = clusterpb.TrafficVerdict_RESULT_NOT_JUDGED
	}
	v.Route, v.RetryAt = t.route, t.stored.GetRetryAt()
	return v
}

// warmAt returns when the warm-up after the last gap of a neighbor, or after the loss of a node, ends. A neighbor that has
// failed has none.
func (d deploy) warmAt() time.Time {
	at := d.loss.warmAt
	for i, g := range d.gaps() {
		if g.end.After(g.start) && !rollout.HasFailed(d.servers()[i].GetUpdate()) {
			at = later(at, g.end.Add(guard.DefaultWarmUp))
		}
	}
	return at
}

// aftermath returns the verdict that starts or ends a failure after the rollout, or nil.
func (d deploy) aftermath(t trial) *clusterpb.TrafficVerdict {
	if !isFailed(t.stored) && d.isSuperseded() {
		return nil
	}
	t, last := d.withoutGaps(t)
	if last.isRecent(t.now) {
		return nil
	}
	if !isFailed(t.stored) {
		t.next = during(t.next, period{d.loss.warmAt, t.now}, t.now)
	}
	v := nextAftermath(t.withoutWarmUp(), t.stored, t.now.Sub(d.svc.GetUpdate().GetCompletedAt().AsTime()))
	if v != nil {
		v.Route = t.route
	}
	return v
}
