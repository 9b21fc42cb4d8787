package routetraffic

import (
	"slices"
	"time"

	"github.com/muster/muster/dispatcher/plan"
	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/internal/route/routestats"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	"github.com/muster/muster/raftstore/state"
)

const (
	// minErrors is the number of recent errors below which a route is not failing.
	minErrors = 10
	// minRecovery is the number of requests without an error that show a recovery.
	minRecovery = 3
	// minTaskRequests is the number of requests that show whether a task fails, or whether the others work.
	minTaskRequests = 3
	// minServedPerError is the number of requests that working tasks serve for each error.
	minServedPerError = 10
)

// Failure returns the recent outcomes of a route if most are errors, and otherwise nil.
func (t Traffic) Failure(st *state.State, r *clusterpb.HostRoute, now time.Time) *routestatspb.Outcomes {
	recent, latest := t.Of(r).GetRecent(), t.Of(r).GetLatest()
	if !mostlyFail(recent) || routestats.Errors(latest) == 0 && latest.GetServed() >= minRecovery {
		return nil
	}
	if lacksAuthServer(st, r) || t.histories[keyOf(r)].isHarmless(t.at) {
		return nil
	}
	services := Services(st, r)
	if len(services) > 0 && !slices.ContainsFunc(services, wantsTasks) {
		return nil
	}
	// The lack of a ready task does not count once it is over. Nor does it count while a service starts.
	isNew := func(svc *clusterpb.Service) bool {
		return now.Sub(svc.GetUpdatedAt().AsTime()) < routestats.RecentWindow
	}
	if slices.ContainsFunc(services, isNew) || len(plan.RouteEndpoints(st, r)) > 0 {
		recent = &routestatspb.Outcomes{Served: recent.GetServed(), Failed: recent.GetFailed(), Maintenance: recent.GetMaintenance()}
	}
	if !mostlyFail(recent) {
		return nil
	}
	return recent
}

// lacksAuthServer reports whether a route's authentication server is missing, which is a finding of its own.
func lacksAuthServer(st *state.State, r *clusterpb.HostRoute) bool {
	return routeopt.AuthServer(r.GetRoute()).Name != "" && state.AuthServer(st, r.GetRoute()) == nil
}

// IsUnanswered reports whether the clients of a route keep leaving, and none is served.
func (t Traffic) IsUnanswered(r *clusterpb.HostRoute) bool {
	counts := t.Of(r).GetCounts()
	return counts != nil && counts.GetResponses()[0] >= minErrors && counts.GetOutcomes().GetServed() == 0
}

// IsOutage reports whether two in three requests fail. Some applications send a smaller share of 5xx by design.
func IsOutage(o *routestatspb.Outcomes) bool {
	return routestats.Errors(o) >= max(minErrors, 2*o.GetServed())
}

// FailingTasks returns the sorted IDs of the tasks that fail most of their requests, if the route's other tasks work.
// The comparison rules out the clients' requests as the cause, so a few errors are enough.
func (t Traffic) FailingTasks(r *clusterpb.HostRoute) (ids []string) {
	var others *routestatspb.Outcomes
	for id, o := range t.Of(r).GetTasks() {
		if o.GetFailed() >= minTaskRequests && o.GetFailed() > o.GetServed() {
			ids = append(ids, id)
		} else {
			others = routestats.AddOutcomes(others, o)
		}
	}
	if others.GetServed() < max(minTaskRequests, minServedPerError*others.GetFailed()) {
		return nil
	}
	slices.Sort(ids)
	return ids
}

// isServing reports whether a route works on one node, and has done so for a while.
func isServing(r *routestatspb.RouteTraffic) bool {
	works := func(o *routestatspb.Outcomes) bool { return o.GetServed() > minServedPerError*routestats.Errors(o) }
	return works(r.GetRecent()) && works(r.GetLatest())
}

func mostlyFail(o *routestatspb.Outcomes) bool {
	return routestats.Errors(o) >= minErrors && routestats.Errors(o) > o.GetServed()
}

// wantsTasks reports whether a service is neither paused nor scaled to zero.
func wantsTasks(svc *clusterpb.Service) bool {
	replicated := svc.GetSpec().GetReplicated()
	return !svc.GetPausedToZero() && (replicated == nil || replicated.GetReplicas() > 0)
}

// Services returns the service of a route, or the services that its balancer selects.
func Services(st *state.State, r *clusterpb.HostRoute) []*clusterpb.Service {
	if svc, ok := st.Service(r.GetOwnerId()); ok {
		return []*clusterpb.Service{svc}
	}
	b, _ := state.Balancer(st, r.GetOwnerId())
	return slices.DeleteFunc(state.StackServices(st, r.GetStack()), func(svc *clusterpb.Service) bool { return !selects(b, svc) })
}

// selects reports whether a balancer selects the tasks that a service creates.
func selects(b *clusterpb.Balancer, svc *clusterpb.Service) bool {
	return spec.BalancerSelects(b.GetSpec(), svc.GetSpec(), &clusterpb.Task{Spec: svc.GetSpec().GetTask()})
}

// Routes returns the routes that lead to a service, directly or through a balancer.
func Routes(st *state.State, svc *clusterpb.Service) (routes []*clusterpb.HostRoute) {
	owners := []string{svc.GetId()}
	for b := range state.StackBalancers(st, stack.Of(svc.GetSpec())) {
		if selects(b, svc) {
			owners = append(owners, b.GetId())
		}
	}
	for _, owner := range owners {
		for h := range state.HostsOf(st, owner) {
			routes = append(routes, slices.DeleteFunc(slices.Clone(h.GetRoutes()), func(r *clusterpb.HostRoute) bool { return r.GetOwnerId() != owner })...)
		}
	}
	return routes
}
