package metrics

import (
	"cmp"
	"slices"

	"github.com/muster/muster/ingress/proxy"
	"github.com/muster/muster/internal/metric"
)

// Route counts the requests that a node's proxy has served for one route.
type Route = proxy.RouteStats

// collectRoutes exports the requests of routes. If there are too many routes, the busiest are exported.
func collectRoutes(out metric.Out, routes []Route) {
	if len(routes) == 0 {
		return
	}
	slices.SortFunc(routes, func(a, b Route) int { return cmp.Compare(b.Duration.Count, a.Duration.Count) })
	requests := out.Counter("muster_route_requests_total", "Requests to a route by status class.", "host", "path", "service", "code")
	bytes := out.Counter("muster_route_response_bytes_total", "Size of the response bodies of a route.", "host", "path", "service")
	durations := out.Histograms("muster_route_request_duration_seconds", "Time from a request to the end of its response.", "host", "path", "service")
	for _, r := range metric.Limit(out, "route", routes) {
		for i, class := range [len(r.Responses)]string{"canceled", "1xx", "2xx", "3xx", "4xx", "5xx"} {
			requests.Set(float64(r.Responses[i]), r.Host, r.Path, r.Service, class)
		}
		bytes.Set(float64(r.Bytes), r.Host, r.Path, r.Service)
		durations.SetCounts(r.Duration, r.Host, r.Path, r.Service)
	}
}
