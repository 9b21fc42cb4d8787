package trafficcheck

import (
	"net/http"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/task/guard"
	"github.com/muster/muster/internal/task/pacing"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

const (
	// firstRetry is the age of a task at its second trial. Most warm-ups are over by then.
	firstRetry = 10 * time.Second
	// maxRetried limits the requests that a retry waits for.
	maxRetried = 100
)

// trial is one comparison of the versions. A warm-up ends a trial, and the next one starts after it.
type trial struct {
	evidence
	// route is set if the evidence is that of a neighbor's route, and names the route.
	route string
	// inheritsErrors is set if the baseline is from before the deploy, because the route has failed since.
	inheritsErrors bool
	// stored is the verdict in the rollout's status.
	stored *clusterpb.TrafficVerdict
	// newestStart is when the youngest new task began to serve.
	newestStart time.Time
	allowance
	now time.Time
}

// allowance is how long the errors of a new task do not fail its rollout.
type allowance struct {
	// warmUp applies to all errors. migration applies to 502 and 503, and is 0 for a service without data.
	warmUp, migration time.Duration
}

func allowanceOf(svc *clusterpb.Service) allowance {
	a := allowance{warmUp: guard.WarmUp(svc)}
	if guard.MayMigrate(svc) { // a migration takes as long as there is data, and a rollback would interrupt it
		a.migration = spec.ProgressDeadline(rollout.Config(svc))
	}
	return a
}

// verdict returns the trial's current verdict, which may be the stored one.
func (t trial) verdict() *clusterpb.TrafficVerdict {
	if t.stored.GetResult() == clusterpb.TrafficVerdict_RESULT_WARMING_UP {
		return t.waitingUntil(t.stored, t.stored.GetRetryAt().AsTime())
	}
	v := judge(t.evidence)
	v.RetryAt = t.stored.GetRetryAt()
	if t.stored.GetResult() == clusterpb.TrafficVerdict_RESULT_RETRYING && !isFailed(v) {
		v = t.concludeRetry(v)
	}
	if retryAt, ok := t.nextRetry(); isFailed(v) && ok {
		return t.waitingUntil(v, retryAt)
	}
	return v
}

// concludeRetry returns the verdict of a retry that has not failed so far. The first errors stand until twice as many
// requests have refuted them. Otherwise a version could pass because its visitors have given up.
func (t trial) concludeRetry(v *clusterpb.TrafficVerdict) *clusterpb.TrafficVerdict {
	hasEnough := v.GetRequests() >= min(2*t.stored.GetRequests(), maxRetried)
	isOver := t.now.Sub(t.stored.GetRetryAt().AsTime()) >= guard.RetryPeriod
	first, next := tally{int(t.stored.GetRequests()), int(t.stored.GetErrors())}, tally{int(v.GetRequests()), int(v.GetErrors())}
	previous := tally{max(int(v.GetPreviousRequests()), 1), int(v.GetPreviousErrors())}
	persists := next.errors > 0 && 2*next.rate() >= first.rate() && next.rate() >= 2*previous.rate()
	isRefuted := !persists && !pacing.IsDoubtful(v)
	if next.requests == 0 { // only the first errors are known
		isRefuted = t.isMostlyUnavailable()
	}
	switch {
	case isRefuted && (hasEnough || isOver):
		return v
	case !isOver:
		return t.stored
	}
	failed := proto.CloneOf(t.stored)
	failed.Result = clusterpb.TrafficVerdict_RESULT_FAILED
	failed.WarmUpEndsAt, failed.Unserved = nil, nil
	return failed
}

// nextRetry returns the start of the next trial, or false if this one began after the youngest task's warm-up. Trials start
// at a task age of 10 s, at each multiple of 30 s, and at the end of the warm-up. Each costs a few failed requests.
func (t trial) nextRetry() (time.Time, bool) {
	age, limit := t.now.Add(-t.elapsed).Sub(t.newestStart), t.limit()
	next := firstRetry
	if age >= firstRetry {
		next = age.Truncate(guard.RetryPeriod) + guard.RetryPeriod
	}
	return t.newestStart.Add(min(next, limit)), age < limit
}

// limit returns how long the errors of the new version may last without failing the update.
func (t trial) limit() time.Duration {
	if t.migration > t.warmUp && t.isMostlyUnavailable() {
		return t.migration
	}
	return t.warmUp
}

// isMostlyUnavailable reports whether most errors of the new version are 502 or 503. It considers all trials, because a
// server may refuse connections for a moment at the end of its start.
func (t trial) isMostlyUnavailable() bool {
	errors, unavailable := 0, 0
	for _, r := range within(t.withRejections().next, t.sinceStart) {
		if r.failed {
			errors++
		}
		if r.isUnavailable() {
			unavailable++
		}
	}
	return 2*unavailable > errors
}

// isUnavailable reports whether a response is typical of a server that is still starting.
func (r response) isUnavailable() bool {
	return r.status == http.StatusBadGateway || r.status == http.StatusServiceUnavailable
}

// withoutWarmUp returns the evidence on a completed rollout. A task that starts later, as in a scale-up, also gets its
// warm-up. Once the verdict is FAILED, every error counts.
func (t trial) withoutWarmUp() evidence {
	e, warmAt := t.evidence, t.newestStart.Add(t.warmUp)
	if !isFailed(t.stored) {
		e.next = without(e.next, func(r response) bool {
			isTypicalOfStart := r.isUnavailable() || r.isLost()
			return isTypicalOfStart && t.now.Add(-r.age).Before(warmAt)
		})
	}
	return e
}

// waitingUntil returns the counts of a failed trial as the verdict before or during the next one.
func (t trial) waitingUntil(failed *clusterpb.TrafficVerdict, retryAt time.Time) *clusterpb.TrafficVerdict {
	v := proto.CloneOf(failed)
	v.RetryAt = timestamppb.New(retryAt)
	if isFailed(v) {
		v.WarmUpEndsAt = timestamppb.New(t.newestStart.Add(t.limit()))
	}
	switch {
	case !retryAt.After(t.now):
		v.Result, v.WarmingSince = clusterpb.TrafficVerdict_RESULT_RETRYING, nil
	case isFailed(v):
		v.Result, v.WarmingSince = clusterpb.TrafficVerdict_RESULT_WARMING_UP, timestamppb.New(t.newestStart.Add(-firstRetry/2))
	}
	return v
}
