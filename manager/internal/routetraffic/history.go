package routetraffic

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/protocopy"
	"github.com/muster/muster/internal/route/requesthistory"
	"github.com/muster/muster/internal/route/routestats"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

// history combines the request histories that the nodes report for a route. Its times are on this manager's clock.
type history struct {
	// since is when the oldest of these histories started. servedAt and failedAt are zero without such a request.
	since, servedAt, failedAt time.Time
	periods                   []period // oldest first
	// An older proxy reports no history. These fields are set if one has served or failed requests in its window.
	olderHasServed, olderHasFailed bool
}

type period struct {
	*routestatspb.RequestPeriod
	start time.Time
}

// with adds a node's report, which has just arrived.
func (h history) with(r *routestatspb.RouteTraffic, now time.Time) history {
	reported := r.GetHistory()
	if reported == nil {
		return h.withOlder(r, now)
	}
	if since := now.Add(-reported.GetAge().AsDuration()); h.since.IsZero() || since.Before(h.since) {
		h.since = since
	}
	if age := reported.GetServedAge(); age != nil {
		h.servedAt = later(h.servedAt, now.Add(-age.AsDuration()))
	}
	if age := reported.GetFailedAge(); age != nil {
		h.failedAt = later(h.failedAt, now.Add(-age.AsDuration()))
	}
	periods := reported.GetPeriods()
	for _, p := range periods[max(0, len(periods)-requesthistory.MaxPeriods):] {
		h.periods = append(h.periods, period{p, now.Add(-p.GetAge().AsDuration())})
	}
	return h
}

// withOlder adds the counts of a proxy that reports no history.
func (h history) withOlder(r *routestatspb.RouteTraffic, now time.Time) history {
	recent := r.GetRecent()
	h.olderHasServed = h.olderHasServed || recent.GetServed()+r.GetCounts().GetOutcomes().GetServed() > 0
	h.olderHasFailed = h.olderHasFailed || routestats.Errors(recent) > 0
	isFailing := routestats.Errors(r.GetLatest()) > r.GetLatest().GetServed()
	if isFailing {
		h.failedAt = later(h.failedAt, now)
	} else if recent.GetServed() > 0 {
		h.servedAt = later(h.servedAt, now)
	}
	return h
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// sorted returns the periods of all nodes that started after a time, oldest first.
func (h history) sorted(after time.Time) []period {
	periods := slices.DeleteFunc(slices.Clone(h.periods), func(p period) bool { return !p.start.After(after) })
	slices.SortStableFunc(periods, func(a, b period) int { return a.start.Compare(b.start) })
	return periods
}

// narrowed returns a copy of p for a streak, in which some kinds of errors may not count.
func (p period) narrowed(countsUnknown, countsUnavailable bool) period {
	p.RequestPeriod = protocopy.Shallow(p.RequestPeriod)
	if !countsUnknown {
		p.FailedUnknown = 0
	}
	if !countsUnavailable {
		p.Unavailable = 0
	}
	return p
}

// isHarmless reports whether scanners, a maintenance page or one broken client explain the recent errors of a route.
func (h history) isHarmless(now time.Time) bool {
	if h.olderHasFailed {
		return false
	}
	periods := h.sorted(now.Add(-routestats.RecentWindow - 2*requesthistory.Period))
	return sum(periods, period.errors) < minErrors/2 || !isOfSite(periods)
}

func (p period) failures() uint64 { return p.GetFailed() + p.GetFailedUnknown() }

func (p period) errors() uint64 { return p.failures() + p.GetUnavailable() }

func (p period) requests() uint64 { return p.GetServed() + p.errors() + p.GetIgnored() }

// isOfSite reports whether one broken client cannot explain the failures in some periods.
func isOfSite(periods []period) bool {
	return slices.ContainsFunc(periods, period.GetConclusive) || len(clients(periods, period.GetFailedClients)) > 1
}

func clients(periods []period, of func(period) []uint32) map[uint32]bool {
	ids := make(map[uint32]bool)
	for _, p := range periods {
		for _, id := range of(p) {
			ids[id] = true
		}
	}
	return ids
}

func sum(periods []period, count func(period) uint64) (n uint64) {
	for _, p := range periods {
		n += count(p)
	}
	return n
}
