package judge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/route/dashroute"
	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/internal/route/routestats"
	"github.com/muster/muster/manager/internal/routetraffic"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	"github.com/muster/muster/proto/spec"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// TrafficFindings returns a finding for each route whose recent requests have mostly failed, overall or in some
// tasks. Its key is the route's name.
func TrafficFindings(st *state.State, traffic routetraffic.Traffic, now time.Time) (found []*clusterpb.Finding) {
	for h := range st.Hosts() {
		for _, r := range h.GetRoutes() {
			f, isFailing := diagnoseTraffic(st, traffic, r, now)
			if !isFailing {
				continue
			}
			name := spec.RouteName(r.GetRoute())
			e := f.entry(&clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_ROUTE, Id: h.GetId(), Name: strings.TrimSuffix(name, "/")}, trafficRemedies(st, r, f, now))
			e.Key = name
			isPlanned := func(svc *clusterpb.Service) bool { return isPlannedGap(st, svc, now) }
			o := traffic.Failure(st, r, now)
			isGap := o.GetUnavailable() > o.GetFailed() && slices.ContainsFunc(routetraffic.Services(st, r), isPlanned)
			isOutage := o != nil && (routetraffic.IsOutage(o) || routetraffic.IsOutage(traffic.Of(r).GetLatest()))
			found = append(found, causes.Rate(e, causes.StillWorks.If(!isOutage)|causes.Expected.If(isGap || isMaintenance(o))))
		}
	}
	return found
}

// trafficRemedies returns the remedies for a failing route. Of a balancer's services, it prefers one that was just updated.
func trafficRemedies(st *state.State, r *clusterpb.HostRoute, f finding, now time.Time) []string {
	if r.GetOwnerId() == dashroute.Owner {
		return dashboardRemedies(st, r.GetRoute())
	}
	services := routetraffic.Services(st, r)
	if len(services) == 0 {
		return []string{fmt.Sprintf("Check the selector and the endpoints of its Service: kubectl describe --namespace %s service %s", r.GetStack(), r.GetOwnerName())}
	}
	open := func(svc *clusterpb.Service) *Case { return &Case{state: st, now: now, service: svc} }
	c := open(services[max(0, slices.IndexFunc(services, func(svc *clusterpb.Service) bool { return open(svc).wasJustUpdated() }))])
	return c.withRollback(f.cause, remedies(f, c.service.GetSpec().GetName(), ""))
}

func dashboardRemedies(st *state.State, r *clusterpb.Route) []string {
	if dashroute.Problem(st.Nodes(), r) != "" {
		return []string{dashroute.Remedy, `Or remove the route: muster swarm update --dashboard-route ""`}
	}
	return []string{
		"See the failed requests: muster route logs --status 5xx " + r.GetHost(),
		fmt.Sprintf("Check that every node can connect to the managers on TCP port %d.", r.GetPort()),
	}
}

func diagnoseTraffic(st *state.State, traffic routetraffic.Traffic, r *clusterpb.HostRoute, now time.Time) (f finding, isFailing bool) {
	if r.GetOwnerId() == dashroute.Owner {
		if problem := dashroute.Problem(st.Nodes(), r.GetRoute()); problem != "" {
			return finding{cause: whypb.Cause_CAUSE_ROUTE_FAILING, text: r.GetRoute().GetHost() + " responds with 503: " + problem}, true
		}
	}
	o := traffic.Failure(st, r, now)
	if o == nil {
		return diagnoseReplicas(st, traffic, r)
	}
	text := fmt.Sprintf("%d of %d requests to %s (service %s) failed in the last %s",
		routestats.Errors(o), routestats.Errors(o)+o.GetServed(), spec.RouteName(r.GetRoute()), routeopt.OwnerName(r), routestats.RecentWindow)
	if o.GetUnavailable() > o.GetFailed() {
		text += detail("no task is ready")
	} else if isMaintenance(o) {
		text += detail("the service announces maintenance (503 with Retry-After)")
	} else {
		text += describeChangedNeighbor(st, r, now)
	}
	return finding{cause: whypb.Cause_CAUSE_ROUTE_FAILING, text: text}, true
}

// isMaintenance reports whether most errors are the application's maintenance page.
func isMaintenance(o *routestatspb.Outcomes) bool { return 2*o.GetMaintenance() > routestats.Errors(o) }

// diagnoseReplicas names the tasks that fail while the route's other tasks work, or reports that no task responds.
func diagnoseReplicas(st *state.State, traffic routetraffic.Traffic, r *clusterpb.HostRoute) (f finding, isFailing bool) {
	if traffic.IsUnanswered(r) {
		text := "the clients of " + spec.RouteName(r.GetRoute()) + " leave without a response: the service hangs, or delays it as for long polling"
		return finding{cause: whypb.Cause_CAUSE_ROUTE_FAILING, text: text}, true
	}
	var names []string
	for _, id := range traffic.FailingTasks(r) {
		t, _ := st.Task(id)
		if n, _ := st.Node(t.GetNodeId()); lifecycle.TakesConnections(t, n) {
			names = append(names, taskName(st, t))
		}
	}
	text := fmt.Sprintf("most requests to %s fail in %s, while the other tasks serve theirs", spec.RouteName(r.GetRoute()), list(names))
	return finding{cause: whypb.Cause_CAUSE_ROUTE_FAILING, text: text}, len(names) > 0
}

// NeedsTraffic reports whether the case is about a service with routes, so that [Evidence] should have their traffic.
func (c *Case) NeedsTraffic() bool { return len(c.routes) > 0 }

// failingRoutes diagnoses the routes that lead to the service.
func (c *Case) failingRoutes(traffic routetraffic.Traffic, steps *chain) (found []finding) {
	for _, r := range c.routes {
		if f, isFailing := diagnoseTraffic(c.state, traffic, r, c.now); isFailing && len(found) < maxListed {
			found = append(found, f)
			steps.addf("route", true, "%s", f.text)
		}
	}
	return found
}
