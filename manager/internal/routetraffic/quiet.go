package routetraffic

import (
	"maps"
	"slices"
	"time"

	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/internal/route/requesthistory"
	"github.com/muster/muster/internal/route/routestats"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

const (
	// A streak needs minStreak failures in minStreakPeriods periods, over minStreakTime. That outlasts a restart, and the
	// requests of one page.
	minStreak, minStreakPeriods, minStreakTime = 5, 3, 3 * time.Minute
	// proxyDelay is how long the proxies may take to receive a new route.
	proxyDelay = time.Minute

	// A rise is judged by the last riseRequests requests, or by those of the last riseTime if they are more.
	riseRequests, riseTime = 30, 6 * time.Minute
	// runGap separates two runs of errors. A rise is over after that time and calmRequests successes without an error.
	runGap, calmRequests = 45 * time.Second, 15
)

// riseLimits are the least evidence of a rise: one error in every few requests, and runs of errors between successes.
type riseLimits struct{ every, errors, runs uint64 }

// A rise ends at a lower level than it starts, so that its finding does not flap.
var riseStart, riseEnd = riseLimits{every: 5, errors: 6, runs: 5}, riseLimits{every: 10, errors: 3, runs: 3} //nolint:gochecknoglobals // constants

// Streak describes the failures since a route's last success.
type Streak struct {
	// Unavailable is the part of Errors that found no ready task.
	Errors, Unavailable uint64
	// ServedAt is zero if no proxy remembers a success.
	StartedAt, FailedAt, ServedAt time.Time
	// IsOutage is false for a route that has never worked, unless it has had many requests.
	IsOutage bool
}

// Streak returns the failures of a route whose latest requests have all failed, however long ago they were, or nil.
func (t Traffic) Streak(st *state.State, r *clusterpb.HostRoute, now time.Time) *Streak {
	h := t.histories[keyOf(r)]
	periods := h.streak(st, r)
	if len(periods) == 0 || isExempt(st, r) {
		return nil
	}
	s := &Streak{
		Errors: sum(periods, period.errors), Unavailable: sum(periods, period.GetUnavailable),
		StartedAt: periods[0].start, FailedAt: h.failedAt, ServedAt: h.servedAt,
	}
	isLasting := s.Errors >= minStreak && len(periods) >= minStreakPeriods && periods[len(periods)-1].start.Sub(s.StartedAt) >= minStreakTime
	isBurst := hasBurst(periods, now)
	if !isLasting && !isBurst {
		return nil
	}
	// A proxy that has restarted does not remember the earlier successes.
	predatesProxy := func(svc *clusterpb.Service) bool { return h.since.Sub(svc.GetCreatedAt().AsTime()) > proxyDelay }
	mayHaveServed := slices.ContainsFunc(Services(st, r), predatesProxy) && sum(periods, period.GetFailed)+s.Unavailable >= minStreak
	s.IsOutage = isBurst || !h.servedAt.IsZero() || mayHaveServed
	return s
}

// streak returns the periods with errors since the last success, or nil if they do not show a fault of the site.
func (h history) streak(st *state.State, r *clusterpb.HostRoute) (periods []period) {
	if h.olderHasServed || !h.failedAt.After(h.servedAt) {
		return nil
	}
	// The lack of a ready task does not count once it is over, or the service has changed.
	lacksTasks, changedAt := len(plan.RouteEndpoints(st, r)) == 0, time.Time{}
	for _, svc := range Services(st, r) {
		lacksTasks = lacksTasks && !autoscale.Asleep(svc)
		changedAt = later(changedAt, svc.GetUpdatedAt().AsTime())
	}
	for _, p := range h.sorted(h.servedAt) {
		counted := p.narrowed(h.servedAt.IsZero(), lacksTasks && p.start.After(changedAt.Add(routestats.RecentWindow)))
		if counted.errors() > 0 {
			periods = append(periods, counted)
		}
	}
	if !isOfSite(periods) {
		return nil
	}
	return periods
}

// hasBurst reports whether a streak has had the errors that [Traffic.Failure] needs. It keeps that failure listed when
// the clients give up. The newest periods do not count, because the nodes do not report at the same instant.
func hasBurst(periods []period, now time.Time) bool {
	var errors uint64
	first := 0
	for _, p := range periods {
		if now.Sub(p.start) < requesthistory.Period {
			break
		}
		for errors += p.errors(); p.start.Sub(periods[first].start) >= routestats.RecentWindow; first++ {
			errors -= periods[first].errors()
		}
		if errors >= minErrors {
			return true
		}
	}
	return false
}

// Rise describes errors that keep occurring between successes.
type Rise struct {
	Errors, Requests uint64
	// Span is the time that the requests cover.
	Span time.Duration
}

// Rise returns the errors of a route that has failed a large share of its latest requests for minutes, or nil.
func (t Traffic) Rise(st *state.State, r *clusterpb.HostRoute) *Rise {
	rise := t.histories[keyOf(r)].rise(riseStart)
	if rise == nil || isExempt(st, r) {
		return nil
	}
	return rise
}

func (h history) rise(limits riseLimits) *Rise {
	if h.olderHasServed || h.failedAt.IsZero() || len(h.periods) == 0 {
		return nil
	}
	periods := riseWindow(h.sorted(time.Time{}))
	newest := periods[len(periods)-1].start
	r := &Rise{Errors: sum(periods, period.failures), Requests: sum(periods, period.requests), Span: newest.Sub(periods[0].start)}
	isOver := newest.Sub(h.failedAt) >= runGap && sum(h.sorted(h.failedAt), period.GetServed) >= calmRequests
	isLarge := r.Errors >= limits.errors && r.Errors*limits.every >= r.Requests
	if isOver || !isLarge || countRuns(periods) < limits.runs || failsAlone(periods) {
		return nil
	}
	return r
}

func riseWindow(periods []period) []period {
	newest := periods[len(periods)-1].start
	var requests uint64
	for i, p := range slices.Backward(periods) {
		if requests += p.requests(); requests >= riseRequests && newest.Sub(p.start) >= riseTime {
			return periods[i:]
		}
	}
	return periods
}

// countRuns counts the runs of failures that successes separate. An outage is one run.
func countRuns(periods []period) (runs uint64) {
	var last time.Time
	isSeparate := true
	for _, p := range periods {
		isSeparate = isSeparate || p.GetServed() > 0
		if p.failures() > 0 && isSeparate && p.start.Sub(last) >= runGap {
			runs++
			last, isSeparate = p.start, p.GetServed() > 0
		}
	}
	return runs
}

// failsAlone reports whether one client has all the failures, while other clients are served.
func failsAlone(periods []period) bool {
	failing, all := clients(periods, period.GetFailedClients), clients(periods, period.GetServedClients)
	maps.Copy(all, failing)
	return len(failing) == 1 && len(all) > 1
}

// IsFailing reports whether a route has the errors of [Traffic.Failure], [Traffic.Streak] or [Traffic.Rise].
func (t Traffic) IsFailing(st *state.State, r *clusterpb.HostRoute, now time.Time) bool {
	return t.Failure(st, r, now) != nil || t.Streak(st, r, now) != nil || t.Rise(st, r) != nil
}

// FailedAt returns the time of a route's last failure, or the zero value.
func (t Traffic) FailedAt(r *clusterpb.HostRoute) time.Time { return t.histories[keyOf(r)].failedAt }

// HasRecovered reports whether the finding of a route may end: the route has served a request since the given time and
// has stopped failing, or its replicas were removed. A warning also needs the end of a rise.
func (t Traffic) HasRecovered(st *state.State, r *clusterpb.HostRoute, since time.Time, isWarning bool) bool {
	h := t.histories[keyOf(r)]
	keepsRising := isWarning && h.rise(riseEnd) != nil
	return isStopped(st, r) || h.servedAt.After(since) && len(h.streak(st, r)) == 0 && !keepsRising
}

// isStopped reports whether a user has paused the services of a route, or has scaled them to zero.
func isStopped(st *state.State, r *clusterpb.HostRoute) bool {
	services := Services(st, r)
	mayServe := func(svc *clusterpb.Service) bool {
		return wantsTasks(svc) || autoscale.Asleep(svc) && !svc.GetPausedToZero()
	}
	return len(services) > 0 && !slices.ContainsFunc(services, mayServe)
}

func isExempt(st *state.State, r *clusterpb.HostRoute) bool {
	return lacksAuthServer(st, r) || isStopped(st, r)
}
