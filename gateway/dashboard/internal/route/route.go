package route

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client"
	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/text"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/spec"
)

// details shows the findings and the charts of a route.
var details = ui.Content{Template: templates.Named("route"), Load: observe.Stats.Load, Refresh: ui.RefreshSlow, HasCharts: true}

// find finds a route by its host and path. A host alone stands for the path "/".
func find(ctx context.Context, r *ui.Request) (*ui.Subject, error) {
	s := &ui.Subject{Section: "Routes", Title: r.Name, EventFilters: []string{"type=service"}}
	routes, err := client.ListRoutes(ctx, controlpb.NewRouteServiceClient(r.Conn))
	if err != nil {
		return s, err
	}
	i := slices.IndexFunc(routes, func(v *controlpb.RouteView) bool {
		name := spec.RouteName(v.GetRoute().GetRoute())
		return name == r.Name || name == r.Name+"/"
	})
	if i < 0 {
		return s, fmt.Errorf("no route %s: %w", text.Quote(r.Name), errdefs.ErrNotFound)
	}
	found := rowOf(routes[i], r.Findings(), time.Now())
	s.Title, s.Route, s.ServiceIDs = found.Host+found.Path, routes[i], routes[i].GetServiceIds()
	s.Health, s.Status = found.Health, found.Health.Annotate(backendState(routes[i]))
	s.Facts = []ui.Fact{
		{Name: "Service", Value: found.Service},
		ui.Plain("Port", fmt.Sprint(found.Port)),
		{Name: "TLS", Value: found.TLS},
		ui.Plain("Certificate", found.Certificate.Text), ui.Plain("Expires", found.Expires), ui.Plain("Options", strings.Join(found.Options, ", ")),
	}
	return s, nil
}
