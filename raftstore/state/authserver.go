package state

import (
	"iter"
	"strings"

	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// AuthServer returns the service or balancer that authenticates the requests of a route, as a route with only a port and
// a protocol. It returns nil if the route names no server in the cluster, or if that server does not exist.
func AuthServer(s *State, r *clusterpb.Route) *clusterpb.HostRoute {
	server := routeopt.AuthServer(r)
	if server.Name == "" {
		return nil
	}
	to := &clusterpb.Route{Port: server.Port}
	if server.TLS {
		to.Protocol = clusterpb.Route_PROTOCOL_HTTPS
	}
	if namespace, name, isBalancer := strings.Cut(server.Name, "/"); isBalancer {
		if b, ok := BalancerByName(s, namespace, name); ok {
			return &clusterpb.HostRoute{Route: to, OwnerId: b.GetId(), OwnerName: name, Stack: namespace, Balancer: true}
		}
	} else if svc, ok := s.ServiceByName(server.Name); ok {
		return &clusterpb.HostRoute{Route: to, OwnerId: svc.GetId(), OwnerName: server.Name}
	}
	return nil
}

// RoutesAuthenticatedBy yields the routes whose forward-auth names a service, or a balancer as STACK/NAME.
func RoutesAuthenticatedBy(s *State, name string) iter.Seq[*clusterpb.HostRoute] {
	return func(yield func(*clusterpb.HostRoute) bool) {
		for h := range objectsOf(s).hosts.with(hostByAuthServer, name) {
			for _, r := range h.GetRoutes() {
				if routeopt.AuthServer(r.GetRoute()).Name == name && !yield(r) {
					return
				}
			}
		}
	}
}
