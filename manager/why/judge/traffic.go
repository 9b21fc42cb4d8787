package judge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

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

// trafficFault is the diagnosis of a failing route.
type trafficFault struct {
	finding

	isOutage bool
	// lacksTasks is set if most errors found no ready task, and isMaintenance if most are a maintenance page.
	lacksTasks, isMaintenance bool
	// since is unset if the evidence has no start.
	since *timestamppb.Timestamp
}

// TrafficFindings returns a finding for each route whose latest requests fail, overall or in some tasks. Its key is the
// route's name.
func TrafficFindings(st *state.State, traffic routetraffic.Traffic, now time.Time) (found []*clusterpb.Finding) {
	for h := range st.Hosts() {
		for _, r := range h.GetRoutes() {
			f := diagnoseTraffic(st, traffic, r, now)
			if f.text == "" {
				continue
			}
			name := spec.RouteName(r.GetRoute())
			subject := &clusterpb.FindingSubject{Kind: clusterpb.FindingSubject_KIND_ROUTE, Id: h.GetId(), Name: strings.TrimSuffix(name, "/")}
			explained, advice := explainTraffic(st, r, f.finding, now)
			e := explained.entry(subject, advice)
			e.Key, e.StartedAt = name, f.since
			isPlanned := func(svc *clusterpb.Service) bool { return isPlannedGap(st, svc, now) }
			isGap := f.lacksTasks && slices.ContainsFunc(routetraffic.Services(st, r), isPlanned)
			found = append(found, causes.Rate(e, causes.StillWorks.If(!f.isOutage)|causes.Expected.If(isGap || f.isMaintenance)))
		}
	}
	return found
}

// explainTraffic is like [Case.explain] for a failing route. Of a balancer's services, it prefers one that was just updated.
func explainTraffic(st *state.State, r *clusterpb.HostRoute, f finding, now time.Time) (finding, []string) {
	if r.GetOwnerId() == dashroute.Owner {
		return f, dashboardRemedies(st, r.GetRoute())
	}
	services := routetraffic.Services(st, r)
	if len(services) == 0 {
		return f, []string{fmt.Sprintf("Check the selector and the endpoints of its Service: kubectl describe --namespace %s service %s", r.GetStack(), r.GetOwnerName())}
	}
	open := func(svc *clusterpb.Service) *Case { return &Case{state: st, now: now, service: svc} }
	c := open(services[max(0, slices.IndexFunc(services, func(svc *clusterpb.Service) bool { return open(svc).wasJustUpdated() }))])
	return c.explain(f, remedies(f, c.service.GetSpec().GetName(), ""))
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

// diagnoseTraffic returns the fault of a route. Its text is empty if the route is not failing.
func diagnoseTraffic(st *state.State, traffic routetraffic.Traffic, r *clusterpb.HostRoute, now time.Time) trafficFault {
	f := diagnoseErrors(st, traffic, r, now)
	f.cause = whypb.Cause_CAUSE_ROUTE_FAILING
	switch {
	case r.GetOwnerId() == dashroute.Owner && dashroute.Problem(st.Nodes(), r.GetRoute()) != "":
		f.text = r.GetRoute().GetHost() + " responds with 503: " + dashroute.Problem(st.Nodes(), r.GetRoute())
	case f.text == "":
		f.text = describeReplicas(st, traffic, r)
	case f.lacksTasks:
		f.text += detail("no task is ready")
	case f.isMaintenance:
		f.text += detail("the service announces maintenance (503 with Retry-After)")
	default:
		f.text += describeChangedNeighbor(st, r, now)
	}
	return f
}

// diagnoseErrors describes the errors of a route as a whole: those of the last seconds, those since the last success, or
// a lasting rise.
func diagnoseErrors(st *state.State, traffic routetraffic.Traffic, r *clusterpb.HostRoute, now time.Time) (f trafficFault) {
	route := fmt.Sprintf("%s (service %s)", spec.RouteName(r.GetRoute()), routeopt.OwnerName(r))
	streak := traffic.Streak(st, r, now)
	if streak != nil {
		f.isOutage, f.lacksTasks, f.since = streak.IsOutage, 2*streak.Unavailable > streak.Errors, timestamppb.New(streak.StartedAt)
		f.text = fmt.Sprintf("the last %d requests to %s failed%s", streak.Errors, route, describeStreak(streak, now))
	}
	if o := traffic.Failure(st, r, now); o != nil {
		f.isOutage = f.isOutage || routetraffic.IsOutage(o) || routetraffic.IsOutage(traffic.Of(r).GetLatest())
		f.lacksTasks, f.isMaintenance = o.GetUnavailable() > o.GetFailed(), isMaintenance(o)
		f.text = fmt.Sprintf("%d of %d requests to %s failed in the last %s", routestats.Errors(o), routestats.Errors(o)+o.GetServed(), route, routestats.RecentWindow)
	}
	if f.text != "" || len(traffic.FailingTasks(r)) > 0 {
		return f
	}
	if rise := traffic.Rise(st, r); rise != nil {
		f.text = fmt.Sprintf("%d of the last %d requests to %s failed, over %s", rise.Errors, rise.Requests, route, formatDuration(rise.Span.Round(time.Second)))
	}
	return f
}

func describeStreak(s *routetraffic.Streak, now time.Time) string {
	ago := func(t time.Time) string {
		return formatDuration(max(now.Sub(t), time.Second).Round(time.Second)) + " ago"
	}
	if s.ServedAt.IsZero() {
		return " (the latest " + ago(s.FailedAt) + "; no success is recorded)"
	}
	return " (the latest " + ago(s.FailedAt) + "; the last success was " + ago(s.ServedAt) + ")"
}

// isMaintenance reports whether most errors are the application's maintenance page.
func isMaintenance(o *routestatspb.Outcomes) bool { return 2*o.GetMaintenance() > routestats.Errors(o) }

// describeReplicas names the tasks that fail while the route's other tasks work, or reports that no task responds. It
// returns "" otherwise.
func describeReplicas(st *state.State, traffic routetraffic.Traffic, r *clusterpb.HostRoute) string {
	if traffic.IsUnanswered(r) {
		return "the clients of " + spec.RouteName(r.GetRoute()) + " leave without a response: the service hangs, or delays it as for long polling"
	}
	var names []string
	for _, id := range traffic.FailingTasks(r) {
		t, _ := st.Task(id)
		if n, _ := st.Node(t.GetNodeId()); lifecycle.TakesConnections(t, n) {
			names = append(names, taskName(st, t))
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("most requests to %s fail in %s, while the other tasks serve theirs", spec.RouteName(r.GetRoute()), list(names))
}

// NeedsTraffic reports whether the case is about a service with routes, so that [Evidence] should have their traffic.
func (c *Case) NeedsTraffic() bool { return len(c.routes) > 0 }

// failingRoutes diagnoses the routes that lead to the service.
func (c *Case) failingRoutes(traffic routetraffic.Traffic, steps *chain) (found []finding) {
	for _, r := range c.routes {
		if f := diagnoseTraffic(c.state, traffic, r, c.now); f.text != "" && len(found) < maxListed {
			found = append(found, f.finding)
			steps.addf("route", true, "%s", f.text)
		}
	}
	return found
}
