package server

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/muster/muster/internal/histogram"
	"github.com/muster/muster/internal/route/locality"
	"github.com/muster/muster/internal/route/requesthistory"
	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

// routeKey identifies a route of a host across updates.
type routeKey struct {
	serviceID, path string
	exact           bool
}

func keyOf(m *dispatchpb.MeshRoute) routeKey {
	return routeKey{m.GetServiceId(), cmp.Or(m.GetRoute().GetPath(), "/"), m.GetRoute().GetExact()}
}

// route is a route with its backends.
type route struct {
	routeKey
	spec     *clusterpb.Route
	service  string
	onDemand bool
	allow    prefixes
	segments []string // of the folded path
	backends []*backend
	// tiers divides the backends by the route's traffic distribution, the preferred ones first.
	tiers [][]*backend
	*counters

	passwords *passwords // nil without basic authentication
	// authServer is nil if the route has no forward authentication, or if its server is outside the cluster or missing.
	authServer                      *route
	authIsOutside                   bool
	identityHeaders                 []string
	requestHeaders, responseHeaders http.Header
}

// counters are the mutable part of a route. All versions of the route share them.
type counters struct {
	createdAt time.Time
	turns     [locality.MaxTiers]atomic.Uint32 // the position of each tier's round robin
	responses [6]atomic.Uint64
	bytes     atomic.Uint64
	duration  histogram.Histogram
	outcomes  [outcomeNone + 1]atomic.Uint64
	waits     usualWaits
	requests  *requesthistory.History
	// earlier belongs to the history. It has a copy for each tick at which the counters had changed, oldest first.
	earlier []totals
}

// newRoute converts a route from the managers. previous is its earlier version, or nil.
func newRoute(m *dispatchpb.MeshRoute, previous *route, self locality.Node) *route {
	r := &route{routeKey: keyOf(m), spec: m.GetRoute(), service: m.GetName(), onDemand: m.GetOnDemand()}
	r.segments = fold(r.path).segments
	r.allow = parsePrefixes(r.spec.GetAllow())
	r.requestHeaders, r.responseHeaders = parseHeaders(r.spec.GetRequestHeaders()), parseHeaders(r.spec.GetResponseHeaders())
	if g := m.GetGuard(); g != nil {
		r.applyGuard(g, cmp.Or(previous, new(route)).authServer, self)
	}
	earlier := make(map[backendKey]*backend)
	if previous == nil {
		r.counters = &counters{createdAt: time.Now(), requests: requesthistory.New()}
	} else {
		r.counters = previous.counters
		for _, b := range previous.backends {
			earlier[b.backendKey] = b
		}
	}
	for rest := m.GetEndpoints(); len(rest) > 0; {
		var nearest []*dispatchpb.MeshEndpoint
		nearest, rest = locality.Nearest(m.GetTrafficDistribution(), self, rest)
		r.tiers = append(r.tiers, r.backendsOf(nearest, earlier))
	}
	r.backends = slices.Concat(r.tiers...)
	return r
}

// backendsOf converts endpoints to backends. It reuses the earlier backends, which have open connections.
func (r *route) backendsOf(endpoints []*dispatchpb.MeshEndpoint, earlier map[backendKey]*backend) (backends []*backend) {
	for _, e := range endpoints {
		if len(e.GetAddresses()) == 0 {
			continue
		}
		addr, err := netip.ParseAddr(e.GetAddresses()[0])
		if err != nil {
			continue
		}
		protocol := r.spec.GetProtocol()
		if e.Protocol != nil {
			protocol = e.GetProtocol()
		}
		key := backendKey{e.GetTaskId(), netip.AddrPortFrom(addr, uint16(e.GetTarget())), protocol, version{e.GetServiceId(), e.GetSpecVersion()}}
		b := earlier[key]
		if b == nil {
			b = newBackend(key)
		}
		backends = append(backends, b)
	}
	return backends
}

// applyGuard completes a route of a service with authentication. previousServer may be nil.
func (r *route) applyGuard(g *dispatchpb.MeshGuard, previousServer *route, self locality.Node) {
	r.authIsOutside = routeopt.AuthServer(r.spec).Name == ""
	for _, name := range g.GetIdentityHeaders() {
		r.identityHeaders = append(r.identityHeaders, hyphenate(name))
	}
	if g.GetServer() != nil {
		r.authServer = newRoute(g.GetServer(), previousServer, self)
	}
}

// matches reports whether the route serves a path. A prefix matches whole segments: /app matches /app/x, but not /apple.
func (r *route) matches(path string) bool {
	if r.exact {
		return path == r.path
	}
	rest, ok := strings.CutPrefix(path, r.prefix())
	return ok && (rest == "" || rest[0] == '/')
}

// prefix returns the route's path without a trailing slash.
func (r *route) prefix() string { return strings.TrimSuffix(r.path, "/") }

// allows reports whether a client may use the route.
func (r *route) allows(client netip.Addr) bool {
	return len(r.allow) == 0 || r.allow.contain(client)
}

// pick returns the backend for a request, or nil if all are excluded or tried. It prefers the task that the client is
// pinned to, and then the nearest backends that have not failed recently. Each retry starts at the next tier, because the
// tasks of a node or a zone often fail together.
func (r *route) pick(pinned string, excluded map[string]bool, tried []*backend) (fallback *backend) {
	usable := func(b *backend) bool { return !excluded[b.task] && !slices.Contains(tried, b) }
	if pinned != "" {
		if i := slices.IndexFunc(r.backends, func(b *backend) bool { return b.pin() == pinned && usable(b) }); i >= 0 {
			return r.backends[i]
		}
	}
	for step := range r.tiers {
		i := (len(tried) + step) % len(r.tiers)
		tier := r.tiers[i]
		// Advance the round robin for each skipped backend too, so that the following backend does not get twice its
		// share of requests.
		for range tier {
			if b := tier[uint(r.turns[i].Add(1))%uint(len(tier))]; usable(b) && !b.suspect() {
				return b
			}
		}
	}
	// Scan the backends in order. The loop above may have missed a backend, because concurrent requests also advance
	// the round robin.
	for _, b := range r.backends {
		if usable(b) && (fallback == nil || fallback.suspect() && !b.suspect()) {
			fallback = b
		}
	}
	return fallback
}

// record counts a finished request. code is 0 if the client canceled it before the response.
func (c *counters) record(code int, bytes uint64, start time.Time) {
	c.responses[min(code/100, len(c.responses)-1)].Add(1)
	c.bytes.Add(bytes)
	c.duration.Since(start)
}

// stats returns the statistics of the routes that have had a request.
func (t *table) stats() (all []RouteStats) {
	for name, h := range t.hosts.All() {
		for _, r := range h.routes {
			s := RouteStats{Host: name, Path: r.path, Service: r.service, Bytes: r.bytes.Load(), Duration: r.duration.Counts()}
			if r.exact {
				s.Path = "=" + s.Path
			}
			for i := range r.responses {
				s.Responses[i] = r.responses[i].Load()
			}
			if s.Duration.Count > 0 {
				all = append(all, s)
			}
		}
	}
	return all
}
