// Package routeapi handles user requests about routes and their certificates.
package routeapi

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/manager/api/once"
	"github.com/muster/muster/manager/internal/routes"
	"github.com/muster/muster/manager/internal/routetraffic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/page"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// Server implements RouteService.
type Server struct {
	controlpb.UnimplementedRouteServiceServer

	Store once.Store
	// LowWaterMark returns the highest state index that every live node has applied.
	LowWaterMark func() (mark uint64, risen <-chan struct{})
}

// ListRoutes returns every route, a page at a time.
func (s *Server) ListRoutes(_ context.Context, r *controlpb.ListRoutesRequest) (*controlpb.ListRoutesResponse, error) {
	p, err := page.Of("routes", r)
	if err != nil {
		return nil, err
	}
	st, now, resp := s.Store.State(), time.Now(), &controlpb.ListRoutesResponse{}
	mark, _ := s.LowWaterMark()
	resp.Routes, resp.NextPageToken = page.Cut(p, all(st), pageKey, func(r *clusterpb.HostRoute) *controlpb.RouteView {
		h, _ := st.Host(r.GetRoute().GetHost())
		v := &controlpb.RouteView{Route: r, Backends: uint32(len(plan.RouteEndpoints(st, r))), Routed: mark >= max(h.GetVersion(), st.Cluster().GetVersion())}
		if spec.RouteTLS(r.GetRoute()) != clusterpb.Route_TLS_OFF {
			v.Certificate = routes.Status(st, h, now)
		}
		for _, svc := range routetraffic.Services(st, r) {
			v.ServiceIds = append(v.ServiceIds, svc.GetId())
		}
		return v
	})
	return resp, nil
}

// pageKey orders routes by host first: a space sorts before every character of a host.
func pageKey(r *clusterpb.HostRoute) string {
	return r.GetRoute().GetHost() + " " + spec.RouteName(r.GetRoute())
}

// all yields every route, ordered by pageKey.
func all(st *state.State) iter.Seq[*clusterpb.HostRoute] {
	return func(yield func(*clusterpb.HostRoute) bool) {
		for h := range st.Hosts() {
			byKey := func(a, b *clusterpb.HostRoute) int { return strings.Compare(pageKey(a), pageKey(b)) }
			for _, r := range slices.SortedFunc(slices.Values(h.GetRoutes()), byKey) {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// GetRouteCA returns the root certificate for tls=internal.
func (s *Server) GetRouteCA(context.Context, *controlpb.GetRouteCARequest) (*controlpb.GetRouteCAResponse, error) {
	root := s.Store.State().Secrets().GetRouteKeys().GetCa()
	if len(root) == 0 {
		return nil, fmt.Errorf("the cluster has no CA for routes yet: it is created for the first route with tls=internal: %w", errdefs.ErrNotFound)
	}
	return &controlpb.GetRouteCAResponse{Root: root}, nil
}
