package observe

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/route/routestats"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
)

// trafficWait is how long the first paint waits for the requests of routes. They need a connection to every node.
const trafficWait = 300 * time.Millisecond

// RouteTraffic is a table of the requests of routes.
type RouteTraffic struct {
	Rows []RouteRow
	// Warnings explain missing requests.
	Warnings []string
}

// RouteRow is the traffic of one route.
type RouteRow struct {
	routestats.Summary
	Route ui.Link
	// Tone is that of the finding about the route's failed requests, and otherwise Good or Muted.
	Tone ui.Tone

	serviceIDs []string
}

// IsFailing reports whether the route's errors have a finding that is not silenced.
func (r RouteRow) IsFailing() bool { return r.Route.Text != "" && r.Tone <= ui.Warn }

// LoadRouteTraffic returns the requests of all routes in a window. If a node is too slow for the first paint, the table
// stays empty until the first live update.
func LoadRouteTraffic(ctx context.Context, r *ui.Request, window time.Duration) (t RouteTraffic) {
	timeout := ui.LeaderTimeout
	if !r.Live {
		timeout = trafficWait
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	resp, err := routestatspb.NewRouteStatsServiceClient(r.Conn).GetRouteStats(ctx, &routestatspb.GetRouteStatsRequest{Window: durationpb.New(window)})
	t.Warnings = resp.GetWarnings()
	if err != nil && r.Live {
		t.Warnings = []string{"the requests of routes are omitted: " + ui.Message(err)}
	}
	for _, s := range resp.GetRoutes() {
		route := s.GetRoute().GetRoute()
		t.Rows = append(t.Rows, RouteRow{
			Summary: routestats.Summarize(s.GetCounts()), Route: ui.LinkTo("routes", spec.RouteName(route)),
			Tone: r.Findings().OfRoute(route).Only(whypb.Cause_CAUSE_ROUTE_FAILING).Tone(), serviceIDs: s.GetServiceIds(),
		})
	}
	return t
}

// of returns the routes that lead to some services.
func (t RouteTraffic) of(serviceIDs []string) RouteTraffic {
	t.Rows = slices.DeleteFunc(t.Rows, func(row RouteRow) bool {
		return !slices.ContainsFunc(row.serviceIDs, func(id string) bool { return slices.Contains(serviceIDs, id) })
	})
	return t
}
