package routeapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/internal/route/routestats"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/authz"
	"github.com/muster/muster/manager/internal/routetraffic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	"github.com/muster/muster/raftstore/state"
)

// maxFilters limits the values of a request's filters. Each is compared with each line of the log.
const maxFilters = 100

// StatsServer implements RouteStatsService.
type StatsServer struct {
	routestatspb.UnimplementedRouteStatsServiceServer

	Store once.Store
	Nodes *routetraffic.Nodes

	served servedRoutes
}

// GetRouteStats returns the traffic of every route.
func (s *StatsServer) GetRouteStats(ctx context.Context, r *routestatspb.GetRouteStatsRequest) (*routestatspb.GetRouteStatsResponse, error) {
	window, err := routestats.Window(r.GetWindow())
	if err != nil {
		return nil, err
	}
	st := s.Store.State()
	traffic, warnings := s.Nodes.Measure(ctx, st, window)
	resp := &routestatspb.GetRouteStatsResponse{Warnings: warnings}
	for route := range all(st) {
		stats := &routestatspb.RouteStats{Route: route, Counts: traffic.Of(route).GetCounts(), Failing: traffic.IsFailing(st, route, time.Now())}
		for _, svc := range routetraffic.Services(st, route) {
			stats.ServiceIds = append(stats.ServiceIds, svc.GetId())
		}
		resp.Routes = append(resp.Routes, stats)
	}
	return resp, ctx.Err()
}

// ReadRouteLogs returns a page of the nodes' access logs.
func (s *StatsServer) ReadRouteLogs(ctx context.Context, r *routestatspb.ReadRouteLogsRequest) (*routestatspb.ReadRouteLogsResponse, error) {
	if err := checkLogsRequest(r); err != nil {
		return nil, err
	}
	st, request := s.Store.State(), &routestatspb.ReadAccessLogRequest{Statuses: r.GetStatuses(), Since: r.GetSince(), Until: r.GetUntil(), Tail: r.Tail}
	for _, host := range r.GetHosts() {
		request.Hosts = append(request.Hosts, strings.ToLower(strings.TrimSuffix(host, ".")))
	}
	readable, isScoped := authz.ReadableRoutes(ctx, st, all(st))
	if len(r.GetCursors()) == 0 { // a reader that follows the log outlasts the removal of a route
		if err := checkHosts(readable, request.GetHosts()); err != nil {
			return nil, err
		}
	}
	// The nodes apply the scope, because tail must count only the entries that the caller may read.
	if isScoped || len(r.GetServices()) > 0 {
		var err error
		if request.Services, err = selectOwners(st, readable, r.GetServices()); err != nil {
			return nil, err
		}
		if len(request.GetServices()) == 0 {
			return &routestatspb.ReadRouteLogsResponse{ReadAt: timestamppb.Now(), Cursors: r.GetCursors()}, nil
		}
	}
	return s.Nodes.ReadLogs(ctx, st, request, r.GetCursors()), ctx.Err()
}

func checkLogsRequest(r *routestatspb.ReadRouteLogsRequest) error {
	switch {
	case len(r.GetHosts())+len(r.GetServices())+len(r.GetStatuses()) > maxFilters:
		return errtext.Invalidf("too many filters: the maximum is %d", maxFilters)
	case r.GetTail() > routestats.MaxEntries:
		return errtext.Invalidf("tail %d: the maximum is %d", r.GetTail(), routestats.MaxEntries)
	case r.Tail != nil && len(r.GetCursors()) > 0:
		return errtext.Invalidf("tail cannot be combined with cursors")
	}
	for _, status := range r.GetStatuses() {
		if err := routestats.CheckStatus(status); err != nil {
			return err
		}
	}
	return nil
}

// checkHosts returns NotFound for a host that matches no route. Either side may be a wildcard.
func checkHosts(routes []*clusterpb.HostRoute, hosts []string) error {
	for _, host := range hosts {
		matches := func(r *clusterpb.HostRoute) bool {
			return routestats.MatchesHost(host, r.GetRoute().GetHost()) || routestats.MatchesHost(r.GetRoute().GetHost(), host)
		}
		if !slices.ContainsFunc(routes, matches) {
			return fmt.Errorf(`no route has the host %s; see "muster route ls", or omit the host to see all requests: %w`, text.Quote(host), errdefs.ErrNotFound)
		}
	}
	return nil
}

// selectOwners returns the creation times of the routes' owners, by their names in the access log. If there are
// references, it returns only the owners that they name, and the balancers that select a named service.
func selectOwners(st *state.State, routes []*clusterpb.HostRoute, references []string) (map[string]*timestamppb.Timestamp, error) {
	owners, unmatched := make(map[string]*timestamppb.Timestamp), slices.Clone(references)
	for _, r := range routes {
		name := routeopt.OwnerName(r)
		if _, done := owners[name]; done {
			continue
		}
		names := []string{name}
		for _, svc := range routetraffic.Services(st, r) {
			names = append(names, svc.GetId(), svc.GetSpec().GetName())
		}
		matches := func(reference string) bool { return slices.Contains(names, reference) }
		if len(references) == 0 || slices.ContainsFunc(references, matches) {
			owners[name], unmatched = createdAt(st, r), slices.DeleteFunc(unmatched, matches)
		}
	}
	if len(unmatched) > 0 {
		return nil, fmt.Errorf(`no route leads to a service %s; see "muster route ls": %w`, text.Quote(unmatched[0]), errdefs.ErrNotFound)
	}
	return owners, nil
}

func createdAt(st *state.State, r *clusterpb.HostRoute) *timestamppb.Timestamp {
	if b, ok := state.Balancer(st, r.GetOwnerId()); ok {
		return b.GetCreatedAt()
	}
	svc, _ := st.Service(r.GetOwnerId())
	return svc.GetCreatedAt()
}
