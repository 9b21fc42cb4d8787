// Package proxyservice gives the managers the counters and the access log of a node's HTTP proxy.
package proxyservice

import (
	"cmp"
	"context"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/route/routestats"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

// Server implements ProxyService.
type Server struct {
	routestatspb.UnimplementedProxyServiceServer

	// Traffic returns the proxy's counts for a window. It is nil if the node has no proxy.
	Traffic func(ctx context.Context, window time.Duration) ([]*routestatspb.RouteTraffic, error)
	// AccessLog is the path of the log. It is empty if the log is turned off.
	AccessLog string
}

// MeasureRoutes returns the recent traffic of the node's routes.
func (s Server) MeasureRoutes(ctx context.Context, r *routestatspb.MeasureRoutesRequest) (*routestatspb.MeasureRoutesResponse, error) {
	window, err := routestats.Window(r.GetWindow())
	if err != nil || s.Traffic == nil {
		return &routestatspb.MeasureRoutesResponse{}, err
	}
	routes, err := s.Traffic(ctx, window)
	if err != nil {
		return nil, errdefs.ErrUnavailable.WithMessage(err.Error())
	}
	return &routestatspb.MeasureRoutesResponse{Routes: routes}, nil
}

// ReadAccessLog returns the entries after a position, or the last entries.
func (s Server) ReadAccessLog(ctx context.Context, r *routestatspb.ReadAccessLogRequest) (*routestatspb.ReadAccessLogResponse, error) {
	if s.AccessLog == "" {
		return nil, errdefs.ErrFailedPrecondition.WithMessage("its access log is turned off (--route-access-log)")
	}
	log, err := openLog(s.AccessLog)
	if err != nil {
		return nil, err
	}
	defer log.close()
	start := log.offsetOf(r.GetCursor())
	if r.GetCursor() == nil && r.GetSince() != nil {
		start = log.search(r.GetSince().AsTime())
	}
	if r.GetUntil() != nil {
		log.size = max(start, log.endAt(r.GetUntil().AsTime()))
	}
	if r.Tail != nil {
		return log.readLast(ctx, r, start, min(int(r.GetTail()), routestats.MaxEntries))
	}
	return log.readNext(r, start, min(cmp.Or(int(r.GetLimit()), routestats.MaxEntries), routestats.MaxEntries))
}
