package proxy

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"github.com/muster/muster/ingress/proxy/internal/server"
	"github.com/muster/muster/internal/route/routestats"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

// Traffic returns the requests of each route in a recent window of at most an hour. It fails if the proxy is not running.
func (f *Feed) Traffic(ctx context.Context, window time.Duration) ([]*routestatspb.RouteTraffic, error) {
	routes, err := call[[]*routestatspb.RouteTraffic](ctx, f.client, server.PathTraffic+"?window="+url.QueryEscape(window.String()), nil)
	if err != nil {
		return nil, fmt.Errorf("the proxy does not respond: %w", err)
	}
	return routes, nil
}

// Totals returns the requests of each route since the proxy has had it. It fails if the cluster has routes and the proxy
// does not respond.
func (f *Feed) Totals(ctx context.Context) ([]routestats.Total, error) {
	f.mu.Lock()
	hasNoRoutes := f.want != nil && f.want.hosts.Len() == 0
	f.mu.Unlock()
	if hasNoRoutes {
		return nil, nil
	}
	return call[[]routestats.Total](ctx, f.client, server.PathTotals, nil)
}
