package plan

import (
	"net/netip"
	"slices"

	"github.com/muster/muster/internal/cidr"
	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/internal/textfile"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/raftstore/state"
)

// noClient is an address from which no TCP connection can come.
const noClient = "255.255.255.255/32"

// addGuard adds the guard to a route whose owner has authentication on any route. The owner's other routes get one too,
// because clients could pass forged identity headers through them.
func (b hostsBuilder) addGuard(r *dispatchpb.MeshRoute) {
	shared := b.guardOf(r.GetServiceId())
	if shared == nil {
		return
	}
	r.Guard = &dispatchpb.MeshGuard{IdentityHeaders: shared.GetIdentityHeaders()}
	if server := state.AuthServer(b.st, r.GetRoute()); server != nil {
		r.Guard.Server = b.withEndpoints(server)
	}
}

// withBarrier puts a barrier before a host's routes if a proxy of release eb4b120e would admit too many clients. Such a
// proxy ignores authentication, and applies an allow list to a trusted proxy instead of its clients. old is the host's
// previous barrier, or nil.
func (b hostsBuilder) withBarrier(routes []*dispatchpb.MeshRoute, old *dispatchpb.MeshRoute) []*dispatchpb.MeshRoute {
	if !slices.ContainsFunc(routes, func(r *dispatchpb.MeshRoute) bool { return r.GetGuard() != nil || b.allowsProxy(r.GetRoute()) }) {
		return routes
	}
	if old == nil {
		old = &dispatchpb.MeshRoute{Barrier: true, Route: &clusterpb.Route{Allow: []string{noClient}}}
	}
	return slices.Insert(routes, 0, old)
}

// allowsProxy reports whether a route's allow list contains a trusted proxy.
func (b hostsBuilder) allowsProxy(r *clusterpb.Route) bool {
	return slices.ContainsFunc(cidr.ParseAll(r.GetAllow()), func(p netip.Prefix) bool { return slices.ContainsFunc(b.trusted, p.Overlaps) })
}

// markTrust marks all hosts if the trusted proxies have changed.
func (d *dirtySet) markTrust(before, now View) {
	if !slices.Equal(before.Cluster().GetSpec().GetTrustedProxies(), now.Cluster().GetSpec().GetTrustedProxies()) {
		for h := range stateOf(now).Hosts() {
			d.hosts = append(d.hosts, h.GetId())
		}
	}
}

func (b hostsBuilder) guardOf(owner string) *dispatchpb.MeshGuard {
	if _, known := b.guards[owner]; !known {
		svc, _ := b.st.Service(owner)
		balancer, _ := state.Balancer(b.st, owner)
		routes := slices.Concat(svc.GetSpec().GetRoutes(), balancer.GetSpec().GetRoutes())
		b.guards[owner] = nil
		if slices.ContainsFunc(routes, routeopt.Authenticates) {
			b.guards[owner] = &dispatchpb.MeshGuard{IdentityHeaders: routeopt.IdentityHeaders(routes)}
		}
	}
	return b.guards[owner]
}

// passwords returns the htpasswd files of a host's routes.
func (b hostsBuilder) passwords(h *clusterpb.Host) (files map[string][]byte) {
	for _, r := range h.GetRoutes() {
		if name := r.GetRoute().GetBasicAuth(); name != "" && files[name] == nil {
			if files == nil {
				files = make(map[string][]byte)
			}
			files[name] = textfile.Decode(state.RouteSecret(b.st, name))
		}
	}
	return files
}

// isAuthServer reports whether a route sends its requests to the named service for approval.
func isAuthServer(v View, name string) bool {
	for range state.RoutesAuthenticatedBy(stateOf(v), name) {
		return true
	}
	return false
}

// markAuthentication marks the nodes of a service that has become an authentication server, because its tasks are now
// exposed. It also marks the hosts whose authentication server may have other endpoints.
func (d *dirtySet) markAuthentication(before, now View) {
	for _, name := range d.hosts {
		h, _ := stateOf(now).Host(name)
		for _, r := range h.GetRoutes() {
			if server := state.AuthServer(stateOf(now), r.GetRoute()); server != nil && !server.GetBalancer() && !isAuthServer(before, server.GetOwnerName()) {
				for t := range now.TasksOf(server.GetOwnerId()) {
					d.peers[t.GetNodeId()] = struct{}{}
				}
			}
		}
	}
	for id := range d.services {
		for _, v := range []View{before, now} {
			svc, _ := v.Service(id)
			name := svc.GetSpec().GetName()
			if b, ok := state.Balancer(stateOf(v), id); ok {
				name = b.GetSpec().GetStack() + "/" + b.GetSpec().GetName()
			}
			for r := range state.RoutesAuthenticatedBy(stateOf(now), name) {
				d.hosts = append(d.hosts, r.GetRoute().GetHost())
			}
		}
	}
}
