package route

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/observe"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/route/dashroute"
	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/internal/route/routestats"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
)

var list = ui.Content{Template: templates.Named("routes"), Load: loadList, Refresh: ui.RefreshSlow}

type table struct {
	ui.List[row]
	// Internal is set if a route has a certificate from the cluster's CA.
	Internal bool
	// Warnings explain missing requests.
	Warnings []string
}

type row struct {
	Host, Path string
	// Page is the path of the route's own page.
	Page   string
	Health ui.Health
	// URL is empty for a wildcard host.
	URL                   string
	Service, TLS          ui.Link
	Port                  uint32
	Backends, Certificate ui.Status
	Expires, Message      string
	// Options are the keys of the route's login, allow list and redirect.
	Options []string
	Traffic observe.RouteRow
}

func (r row) Texts() []string {
	return slices.Concat(r.Options, r.Health.Texts(), []string{r.Host + r.Path, r.Service.Text, r.TLS.Text, r.Backends.Text, r.Certificate.Text, r.Message})
}

func (r row) urgency() ui.Tone { return min(r.Backends.Tone, r.Certificate.Tone, ui.Good) }

func loadList(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	routes, err := client.ListRoutes(ctx, controlpb.NewRouteServiceClient(r.Conn))
	if err != nil {
		return nil, err
	}
	traffic, byName := observe.LoadRouteTraffic(ctx, r, routestats.DefaultWindow), make(map[string]observe.RouteRow)
	for _, t := range traffic.Rows {
		byName[t.Route.Text] = t
	}
	data := table{Warnings: traffic.Warnings}
	var rows []row
	for _, v := range routes {
		row := rowOf(v, r.Findings(), time.Now())
		row.Traffic = byName[row.Host+row.Path]
		rows = append(rows, row)
		data.Internal = data.Internal || spec.RouteTLS(v.GetRoute().GetRoute()) == clusterpb.Route_TLS_INTERNAL
	}
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(a.urgency(), b.urgency()) })
	data.List = ui.Search(r, rows)
	return data, nil
}

func rowOf(v *controlpb.RouteView, findings ui.Findings, now time.Time) row {
	owner, route := v.GetRoute(), v.GetRoute().GetRoute()
	r := row{
		Host: route.GetHost(), Path: strings.TrimPrefix(spec.RouteName(route), route.GetHost()), URL: siteURL(route),
		Service: ui.ServiceLink(owner.GetOwnerName()), Port: route.GetPort(), TLS: ui.Link{Text: spec.RouteSource(route)},
		Page: ui.LinkTo("routes", spec.RouteName(route)).Path, Health: findings.OfRoute(route),
		Message: human.Printable(v.GetCertificate().GetMessage()), Options: routeopt.Gates(route),
	}
	if v.GetBackends() == 0 { // the findings of its services explain that
		for _, serviceID := range v.GetServiceIds() {
			r.Health = r.Health.With(findings.OfService(serviceID, owner.GetOwnerName()).Where(isNotOfRoute))
		}
	}
	r.Backends = r.Health.Where(func(f *clusterpb.Finding) bool { return !isOfCertificate(f) }).Annotate(backendState(v))
	r.Certificate = r.Health.Where(isOfCertificate).Rate(certificateState(v.GetCertificate()))
	if owner.GetBalancer() {
		r.Service = ui.Link{Text: routeopt.OwnerName(owner), Path: "/stacks/" + url.PathEscape(owner.GetStack())}
	}
	if owner.GetOwnerId() == dashroute.Owner {
		r.Service.Path = "/"
	}
	if spec.RouteTLS(route) == clusterpb.Route_TLS_SECRET {
		r.TLS = ui.Link{Text: "secret " + route.GetSecret(), Path: "/secrets/" + url.PathEscape(route.GetSecret())}
	}
	if at := v.GetCertificate().GetNotAfter(); at != nil {
		relative := human.Ago(at, now)
		if at.AsTime().After(now) {
			relative = ui.In(at, now)
		}
		r.Expires = at.AsTime().Format(time.DateOnly) + ", " + relative
	}
	return r
}

func siteURL(route *clusterpb.Route) string {
	if strings.HasPrefix(route.GetHost(), "*") {
		return ""
	}
	site := url.URL{Scheme: "https", Host: route.GetHost(), Path: spec.RoutePath(route)}
	if spec.RouteTLS(route) == clusterpb.Route_TLS_OFF {
		site.Scheme = "http"
	}
	return site.String()
}

func isNotOfRoute(f *clusterpb.Finding) bool {
	return f.GetSubject().GetKind() != clusterpb.FindingSubject_KIND_ROUTE
}

func isOfCertificate(f *clusterpb.Finding) bool {
	return slices.Contains([]whypb.Cause{
		whypb.Cause_CAUSE_ROUTE_ORDER_FAILED, whypb.Cause_CAUSE_ROUTE_CERTIFICATE_INVALID, whypb.Cause_CAUSE_ROUTE_CERTIFICATE_EXPIRING,
	}, finding.CauseOf(f.GetCode()))
}

func backendState(v *controlpb.RouteView) ui.Status {
	switch {
	case v.GetRoute().GetRoute().GetRedirectTo() != "":
		return ui.Status{Text: "redirects", Tone: ui.Good}
	case v.GetBackends() == 0:
		return ui.Status{Text: "none ready", Tone: ui.Idle}
	}
	return ui.Status{Text: fmt.Sprintf("%d ready", v.GetBackends()), Tone: ui.Good}
}

// certificateState has no text for a route without TLS.
func certificateState(c *controlpb.CertificateStatus) ui.Status {
	word := strings.ToLower(strings.TrimPrefix(c.GetState().String(), "STATE_"))
	switch {
	case c == nil:
		return ui.Status{Tone: ui.Idle}
	case c.GetState() == controlpb.CertificateStatus_STATE_PENDING:
		return ui.Status{Text: word, Tone: ui.Busy}
	case c.GetState() != controlpb.CertificateStatus_STATE_VALID:
		return ui.Status{Text: word, Tone: ui.Muted}
	}
	return ui.Status{Text: word, Tone: ui.Good}
}
