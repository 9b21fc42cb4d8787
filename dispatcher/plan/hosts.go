package plan

import (
	"bytes"
	"maps"
	"net/netip"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/cidr"
	"github.com/muster/muster/internal/route/dashroute"
	"github.com/muster/muster/internal/task/listening"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// hostsBuilder computes the HTTP hosts that may have changed in one step, from one plan to the next.
type hostsBuilder struct {
	st *state.State
	// owners are the services and balancers whose endpoints may have changed.
	owners map[string]struct{}
	// endpoints and secrets are computed once per step, and shared by the hosts.
	endpoints map[backend][]*dispatchpb.MeshEndpoint
	secrets   map[string][]byte
	// guards are the parts of a guard that all routes of an owner share. They are nil without authentication.
	guards  map[string]*dispatchpb.MeshGuard
	trusted []netip.Prefix
}

// backend is a port of a service or balancer.
type backend struct {
	owner string
	port  uint32
	// movedRoute is the name of the route if its earlier tasks may have another port.
	movedRoute string
}

// withHosts returns the mesh with the hosts of v. It returns m if none has changed. The cost depends only on the changed
// hosts and on the hosts of the changed owners.
func (m *mesh) withHosts(v View, d dirtySet) *mesh {
	b := hostsBuilder{st: stateOf(v), owners: d.services, endpoints: make(map[backend][]*dispatchpb.MeshEndpoint), secrets: make(map[string][]byte)}
	b.guards, b.trusted = make(map[string]*dispatchpb.MeshGuard), cidr.ParseAll(v.Cluster().GetSpec().GetTrustedProxies())
	names := make(map[string]struct{})
	for _, name := range d.hosts {
		names[name] = struct{}{}
	}
	for owner := range d.services {
		for h := range state.HostsOf(b.st, owner) {
			names[h.GetId()] = struct{}{}
		}
	}
	changed := make(map[string]*dispatchpb.MeshHost)
	var gone []string
	for name := range names {
		old := m.hosts.Get(name)
		if h, _ := b.st.Host(name); len(h.GetRoutes()) == 0 {
			if old != nil {
				gone = append(gone, name)
			}
		} else if now := b.host(h, old); now != old {
			changed[name] = now
		}
	}
	if len(changed)+len(gone) == 0 {
		return m
	}
	return &mesh{serial: m.serial + 1, peers: m.peers, claims: m.claims, ports: m.ports, services: m.services, hosts: m.hosts.With(changed, gone...)}
}

// host returns the entry of a host. It returns old if the entry is unchanged.
func (b hostsBuilder) host(h *clusterpb.Host, old *dispatchpb.MeshHost) *dispatchpb.MeshHost {
	had := make(map[string]*dispatchpb.MeshRoute, len(old.GetRoutes()))
	for _, r := range old.GetRoutes() {
		had[spec.RouteName(r.GetRoute())] = r
	}
	now := &dispatchpb.MeshHost{Name: h.GetId(), Certificate: b.certificate(h), Challenges: h.GetOrder().GetChallenges(), Passwords: b.passwords(h)}
	for _, r := range h.GetRoutes() {
		now.Routes = append(now.GetRoutes(), b.route(r, had[spec.RouteName(r.GetRoute())]))
	}
	now.Routes = b.withBarrier(now.GetRoutes(), had[spec.RouteName(nil)])
	if slices.Equal(old.GetRoutes(), now.GetRoutes()) && bytes.Equal(old.GetCertificate(), now.GetCertificate()) &&
		maps.Equal(old.GetChallenges(), now.GetChallenges()) && maps.EqualFunc(old.GetPasswords(), now.GetPasswords(), bytes.Equal) {
		return old
	}
	return now
}

// route returns the entry of a route. It returns old if the entry is unchanged.
func (b hostsBuilder) route(r *clusterpb.HostRoute, old *dispatchpb.MeshRoute) *dispatchpb.MeshRoute {
	_, dirty := b.owners[r.GetOwnerId()]
	// The endpoints of an authentication server change independently of the route's owner.
	if !dirty && r.GetRoute().GetForwardAuth() == "" && old.GetRoute() == r.GetRoute() && old.GetServiceId() == r.GetOwnerId() {
		return old
	}
	now := b.withEndpoints(r)
	b.addGuard(now)
	now.Route = confineRoute(b.st.Cluster(), now.GetRoute())
	if proto.Equal(old, now) {
		return old
	}
	return now
}

func (b hostsBuilder) withEndpoints(r *clusterpb.HostRoute) *dispatchpb.MeshRoute {
	svc, _ := b.st.Service(r.GetOwnerId())
	to := backend{owner: r.GetOwnerId(), port: r.GetRoute().GetPort()}
	if listening.RouteHasMoved(svc, r.GetRoute()) {
		to.movedRoute = spec.RouteName(r.GetRoute())
	}
	if _, known := b.endpoints[to]; !known {
		b.endpoints[to] = routeEndpoints(b.st, r)
	}
	now := &dispatchpb.MeshRoute{Route: r.GetRoute(), ServiceId: r.GetOwnerId(), Name: r.GetOwnerName(), Endpoints: b.endpoints[to], OnDemand: autoscale.OnDemand(svc)}
	distribution := svc.GetSpec().GetTrafficDistribution()
	if r.GetBalancer() {
		balancer, _ := state.Balancer(b.st, r.GetOwnerId())
		now.Name, distribution = r.GetStack()+"/"+r.GetOwnerName(), balancer.GetSpec().GetTrafficDistribution()
	}
	now.TrafficDistribution = routeDistribution(b.st, distribution, now.GetEndpoints())
	return now
}

// certificate returns the chain and key that nodes serve for a host. After a change to tls=auto or tls=internal,
// nodes keep serving the previous certificate until the next one is issued.
func (b hostsBuilder) certificate(h *clusterpb.Host) []byte {
	source := state.Secured(h)
	name := source.GetSecret()
	switch {
	case source == nil:
		return nil
	case len(h.GetInterim()) > 0:
		return servedPEM(h.GetInterim())
	case name == "":
		return h.GetCertificate().GetPem()
	case b.secrets[name] == nil:
		b.secrets[name] = servedPEM(state.RouteSecret(b.st, name))
	}
	return b.secrets[name]
}

// RouteEndpoints returns the tasks that receive the requests of a route, ordered by ID. These are the same tasks that
// would serve a published port of the route's service or balancer. Tasks on down nodes are omitted, because the managers
// cannot determine whether those still respond.
func RouteEndpoints(st *state.State, r *clusterpb.HostRoute) []*dispatchpb.MeshEndpoint {
	return onLiveNodes(st, routeEndpoints(st, r))
}

func routeEndpoints(st *state.State, r *clusterpb.HostRoute) []*dispatchpb.MeshEndpoint {
	if r.GetOwnerId() == dashroute.Owner {
		return dashboardEndpoints(st, r.GetRoute().GetPort())
	}
	endpoints := routeTargets(st, r)
	for _, e := range endpoints {
		t, _ := st.Task(e.GetTaskId())
		e.ServiceId, e.SpecVersion = t.GetServiceId(), t.GetSpecVersion()
	}
	return endpoints
}

func routeTargets(st *state.State, r *clusterpb.HostRoute) []*dispatchpb.MeshEndpoint {
	b, _ := state.Balancer(st, r.GetOwnerId())
	for _, p := range b.GetPorts() {
		if p.GetPort() == r.GetRoute().GetPort() && port.IsTCP(p) {
			return balancerEndpoints(st, b, p)
		}
	}
	svc, _ := st.Service(r.GetOwnerId())
	steer := newSteering(st, svc)
	var best bestEndpoints
	for t := range tasksWhere(st, r.GetOwnerId(), steer.isEligible) {
		addresses := network.Answering(t.GetAttachments())
		if len(addresses) == 0 {
			continue
		}
		own := listening.RouteFor(svc, t, r.GetRoute())
		e := &dispatchpb.MeshEndpoint{
			TaskId: t.GetId(), Addresses: addresses, Target: own.GetPort(), NodeId: t.GetNodeId(),
			Zone: endpointZone(st, svc.GetSpec().GetTrafficDistribution(), t),
		}
		if own.GetProtocol() != r.GetRoute().GetProtocol() {
			e.Protocol = own.GetProtocol().Enum()
		}
		best.add(e, steer.onPort(t, own.GetPort(), true))
	}
	return best.list
}

// hostsWith returns the names of the hosts whose certificate or passwords are in the secret with that ID.
func hostsWith(v View, fileID string) (names []string) {
	f, _ := stateOf(v).File(fileID)
	for _, r := range state.RoutesWith(stateOf(v), f) {
		names = append(names, r.GetRoute().GetHost())
	}
	return names
}

// compareHosts adds the hosts that differ between two meshes, sorted by name.
func (d *meshDelta) compareHosts(old, now *mesh) {
	for _, name := range slices.Sorted(slices.Values(now.hosts.Since(old.hosts))) {
		if h := now.hosts.Get(name); h != nil {
			d.hosts = append(d.hosts, h)
		} else {
			d.goneHosts = append(d.goneHosts, name)
		}
	}
}
