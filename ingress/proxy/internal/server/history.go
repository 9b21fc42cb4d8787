package server

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/muster/muster/internal/histogram"
	"github.com/muster/muster/internal/route/routestats"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

// tick is the time between two copies of a route's counters. Copies older than a minute are thinned to one per minute.
const tick = 5 * time.Second

// totals is a copy of a route's counters.
type totals struct {
	at        time.Duration // since the history started, in whole ticks
	responses [6]uint64
	outcomes  [outcomeNone]uint64
	duration  histogram.Counts
}

func (c *counters) totals(at time.Duration) totals {
	t := totals{at: at, duration: c.duration.Counts()}
	for i := range t.responses {
		t.responses[i] = c.responses[i].Load()
	}
	for i := range t.outcomes {
		t.outcomes[i] = c.outcomes[i].Load()
	}
	return t
}

// history turns the routes' counters into counts for a recent window. Requests do not touch it.
type history struct {
	started time.Time
	table   func() *table

	mu sync.Mutex // guards counters.earlier
}

// run copies the counters at each tick, until ctx is done.
func (h *history) run(ctx context.Context) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			h.copyCounters()
		}
	}
}

func (h *history) copyCounters() {
	h.mu.Lock()
	defer h.mu.Unlock()
	at := time.Since(h.started).Truncate(tick)
	for _, host := range h.table().hosts.All() {
		for _, r := range host.routes {
			if now := r.totals(at); now.duration.Count != r.totalsAt(at).duration.Count {
				r.earlier = append(thin(r.earlier, at), now)
			}
		}
	}
}

// thin drops the copies at which no window can start any more.
func thin(copies []totals, now time.Duration) []totals {
	kept := copies[:0]
	for i, c := range copies {
		if i+1 < len(copies) {
			next := copies[i+1].at
			sameMinute := (c.at - tick).Truncate(time.Minute) == (next - tick).Truncate(time.Minute)
			if next <= windowStart(now, routestats.MaxWindow) || sameMinute && next <= windowStart(now, time.Minute) {
				continue
			}
		}
		kept = append(kept, c)
	}
	return kept
}

// windowStart rounds the start of a window down to a time for which a copy is kept.
func windowStart(now, window time.Duration) time.Duration {
	if window > time.Minute {
		return max(0, now-window).Truncate(time.Minute)
	}
	return max(0, now-window).Truncate(tick)
}

// totalsAt returns the counters as of an earlier tick.
func (c *counters) totalsAt(at time.Duration) totals {
	for _, t := range slices.Backward(c.earlier) {
		if t.at <= at {
			return t
		}
	}
	return totals{}
}

// traffic returns the routes that have had a request. One without a request in the window, or recently, has only its
// history.
func (h *history) traffic(window time.Duration) (all []*routestatspb.RouteTraffic) {
	h.mu.Lock()
	defer h.mu.Unlock()
	at := time.Since(h.started)
	for name, host := range h.table().hosts.All() {
		for _, r := range host.routes {
			now, before := r.totals(at), func(d time.Duration) totals { return r.totalsAt(windowStart(at, d)) }
			t := &routestatspb.RouteTraffic{Host: name, Path: r.path, Exact: r.exact, OwnerId: r.serviceID, History: r.requests.Report()}
			if now.duration.Count != before(max(window, routestats.RecentWindow)).duration.Count {
				t.Counts, t.Tasks = now.countsSince(before(window)), r.taskOutcomes()
				t.Counts.RequestsPerSecond = float64(t.GetCounts().GetRequests()) / max(at-windowStart(at, window), time.Second).Seconds()
				t.Recent, t.Latest = now.outcomesSince(before(routestats.RecentWindow)), now.outcomesSince(before(tick))
			}
			if t.GetCounts() != nil || t.GetHistory() != nil {
				all = append(all, t)
			}
		}
	}
	return all
}

// routeTotals returns the counts of the routes that have had a request.
func (t *table) routeTotals() (all []routestats.Total) {
	for name, host := range t.hosts.All() {
		for _, r := range host.routes {
			if now := r.totals(0); now.duration.Count > 0 {
				all = append(all, routestats.Total{
					Host: name, Path: r.path, Exact: r.exact, OwnerID: r.serviceID, Owner: r.service,
					Age: time.Since(r.createdAt), Counts: now.countsSince(totals{}),
				})
			}
		}
	}
	return all
}

func (t totals) countsSince(before totals) *routestatspb.Counts {
	c := &routestatspb.Counts{Requests: t.duration.Count - before.duration.Count, Outcomes: t.outcomesSince(before)}
	for i, n := range t.responses {
		c.Responses = append(c.Responses, n-before.responses[i])
	}
	for i, n := range t.duration.AtMost {
		c.Durations = append(c.Durations, n-before.duration.AtMost[i])
	}
	return c
}

func (t totals) outcomesSince(before totals) *routestatspb.Outcomes {
	added := func(o outcome) uint64 { return t.outcomes[o] - before.outcomes[o] }
	return &routestatspb.Outcomes{
		Served: added(outcomeServed), Failed: added(outcomeFailed) + added(outcomeMaintenance),
		Unavailable: added(outcomeUnavailable), Maintenance: added(outcomeMaintenance),
	}
}

// ServeHTTP serves PathTraffic.
func (h *history) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	window, err := time.ParseDuration(r.URL.Query().Get("window"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	respond(w, h.traffic(window))
}
