package listening

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// RouteHasMoved reports whether an earlier spec of a service has a route with another port or protocol.
func RouteHasMoved(svc *clusterpb.Service, r *clusterpb.Route) bool {
	return slices.ContainsFunc(svc.GetHistory(), func(record *clusterpb.SpecRecord) bool {
		earlier := routeIn(record.GetSpec(), r)
		return earlier.GetPort() != r.GetPort() || earlier.GetProtocol() != r.GetProtocol()
	})
}

// RouteFor returns the form of a service's route r whose port and protocol apply to a task. That is the route in the
// newest spec that the task is up to date with. A change of only the route therefore applies immediately. So does any
// change for a task that does not listen on its own port, because the change may correct that port.
func RouteFor(svc *clusterpb.Service, t *clusterpb.Task, r *clusterpb.Route) *clusterpb.Route {
	if t.GetSpecVersion() == svc.GetSpecVersion() || !RouteHasMoved(svc, r) || runsSpec(t, rollout.Present(svc)) {
		return r
	}
	for _, record := range slices.Backward(svc.GetHistory()) {
		if record.GetSpecVersion() != t.GetSpecVersion() && !runsSpec(t, record) {
			continue
		}
		if own := routeIn(record.GetSpec(), r); !slices.Contains(pod.MainStatus(t.GetStatus()).GetSilentPorts(), own.GetPort()) {
			return own
		}
		break
	}
	return r
}

// WithMovedRoutes adds the next task's port for each route on whose port an earlier task listened.
func WithMovedRoutes(listened []uint32, svc *clusterpb.Service, earlier, next *clusterpb.Task) []uint32 {
	var moved []uint32
	for _, r := range svc.GetSpec().GetRoutes() {
		if slices.Contains(listened, RouteFor(svc, earlier, r).GetPort()) && r.GetRedirectTo() == "" {
			moved = append(moved, RouteFor(svc, next, r).GetPort())
		}
	}
	return Union(listened, moved)
}

// routeIn returns the route of a spec that forwards the same host and path as r. It returns r if there is none.
func routeIn(s *clusterpb.ServiceSpec, r *clusterpb.Route) *clusterpb.Route {
	for _, own := range s.GetRoutes() {
		sameRequests := own.GetHost() == r.GetHost() && spec.RoutePath(own) == spec.RoutePath(r) && own.GetExact() == r.GetExact()
		if sameRequests && own.GetRedirectTo() == "" {
			return own
		}
	}
	return r
}

// runsSpec reports whether a task has the containers, secrets and configs of a record. A rollback keeps such a task.
func runsSpec(t *clusterpb.Task, r *clusterpb.SpecRecord) bool {
	return spec.SameButPlacement(t.GetSpec(), r.GetSpec().GetTask(), t.GetImages(), r.GetImages()) && file.Same(t.GetFiles(), r.GetFiles())
}
