package worker

import (
	"maps"
	"reflect"
	"slices"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/protocopy"
	"github.com/muster/muster/internal/sharded"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/network"
)

// Paths monitors the tunnels to other nodes; [ingress.Monitor] implements it.
type Paths interface {
	Unreachable() ingress.Unreachable
	// Changed notifies its single reader that the result of Unreachable may have changed.
	Changed() <-chan struct{}
}

// steering keeps new connections away from the nodes that this node cannot reach. It stores its last input and output,
// so that it examines only the services and HTTP hosts that have changed since.
type steering struct {
	unreachable ingress.Unreachable
	in, out     *desiredState
}

// apply returns h without the endpoints on unreachable nodes. A port or a service keeps its last endpoints, unless their
// nodes are silent.
func (s *steering) apply(h *desiredState, u ingress.Unreachable) *desiredState {
	if len(u.Plain)+len(u.Encrypted)+len(u.Silent) == 0 {
		*s = steering{}
		return h
	}
	if !reflect.DeepEqual(u, s.unreachable) {
		*s = steering{unreachable: u, in: &desiredState{}, out: &desiredState{}}
	}
	if h == s.in {
		return s.out
	}
	avoid := make(map[string]map[string]bool) // node IDs by network ID
	for _, n := range h.settings.GetNetworks() {
		avoid[n.GetId()] = u.Plain
		if n.GetEncrypted() {
			avoid[n.GetId()] = u.Encrypted
		}
	}
	usable := func(all []*dispatchpb.MeshEndpoint) []*dispatchpb.MeshEndpoint {
		return reachable(notOn(all, u.Silent), avoid[network.Ingress])
	}
	next := *h
	next.ports = maps.Clone(h.ports)
	for key, p := range h.ports {
		if endpoints := usable(p.GetEndpoints()); len(endpoints) < len(p.GetEndpoints()) {
			next.ports[key] = protocopy.Shallow(p)
			next.ports[key].Endpoints = endpoints
		}
	}
	next.services, next.virtual, next.balancers = s.out.services, s.out.virtual, s.out.balancers
	next.putServices(mapChanges(s.in.services, h.services, func(svc *service) *service {
		return svc.without(u.Silent).avoiding(avoid[svc.GetNetworkId()])
	}))
	hosts, gone := mapChanges(s.in.hosts, h.hosts, func(host *dispatchpb.MeshHost) *dispatchpb.MeshHost { return hostWith(host, usable) })
	next.hosts = s.out.hosts.With(hosts, gone...)
	s.in, s.out = h, &next
	return &next
}

// mapChanges applies f to the values that are new or changed, and also returns the keys of the removed values.
func mapChanges[V service | dispatchpb.MeshHost](before, now sharded.Map[*V], f func(*V) *V) (put map[string]*V, gone []string) {
	put = make(map[string]*V)
	for _, key := range now.Since(before) {
		if v := now.Get(key); v != nil {
			put[key] = f(v)
		} else {
			gone = append(gone, key)
		}
	}
	return put, gone
}

// reachable returns the endpoints that are not behind a tunnel to the given nodes. If none remains, it returns all: a
// connection that may work is better than a refused one.
func reachable[E endpointView](all []E, avoid map[string]bool) []E {
	if len(avoid) == 0 {
		return all
	}
	rest := slices.DeleteFunc(slices.Clone(all), func(e E) bool {
		onHost, ok := endpointView(e).(*dispatchpb.ServiceEndpoint)
		return avoid[e.GetNodeId()] && (!ok || !onHost.GetOutside())
	})
	if len(rest) == 0 {
		return all
	}
	return rest
}

// avoiding returns the service with load balancing that avoids the given nodes. Its list of tasks stays complete, because
// applications discover their peers from it.
func (s *service) avoiding(nodes map[string]bool) *service {
	if !slices.ContainsFunc(s.GetEndpoints(), func(e *dispatchpb.ServiceEndpoint) bool { return nodes[e.GetNodeId()] }) {
		return s
	}
	fewer := protocopy.Shallow(s.MeshService)
	fewer.Endpoints = reachable(s.GetEndpoints(), nodes)
	steered := *s
	steered.kernel, steered.avoided = newService(fewer, s.self).kernel, nodes
	for i, p := range steered.kernel.Ports {
		if len(p.Endpoints) == 0 { // a named port may exist only in some of a balancer's tasks
			steered.kernel.Ports[i] = s.kernel.Ports[i]
		}
	}
	return &steered
}

// notOn returns the endpoints that are not on the given nodes. It copies the list only if it must omit one.
func notOn[E endpointView](all []E, nodes map[string]bool) []E {
	isOn := func(e E) bool { return nodes[e.GetNodeId()] }
	if !slices.ContainsFunc(all, isOn) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), isOn)
}

// without returns the service without its endpoints on the given nodes, also in DNS. They keep their hostnames, like any
// task that cannot be reached.
func (s *service) without(nodes map[string]bool) *service {
	rest := notOn(s.GetEndpoints(), nodes)
	if len(rest) == len(s.GetEndpoints()) {
		return s
	}
	fewer := protocopy.Shallow(s.MeshService)
	fewer.Endpoints, fewer.Unready = rest, slices.Clip(s.GetUnready())
	for _, e := range s.GetEndpoints() {
		if nodes[e.GetNodeId()] && e.GetHostname() != "" && s.GetBalancer() == nil {
			fewer.Unready = append(fewer.GetUnready(), &dispatchpb.ServiceEndpoint{TaskId: e.GetTaskId(), Hostname: e.GetHostname()})
		}
	}
	return newService(fewer, s.self)
}

// endpointFilter returns a subset of the endpoints.
type endpointFilter func([]*dispatchpb.MeshEndpoint) []*dispatchpb.MeshEndpoint

// hostWith returns the host with only the usable endpoints. It returns the host itself if all are usable.
func hostWith(host *dispatchpb.MeshHost, usable endpointFilter) *dispatchpb.MeshHost {
	steered := protocopy.Shallow(host)
	steered.Routes = nil
	for _, r := range host.GetRoutes() {
		steered.Routes = append(steered.Routes, routeWith(r, usable))
	}
	if slices.Equal(steered.GetRoutes(), host.GetRoutes()) {
		return host
	}
	return steered
}

// routeWith is like hostWith. r may be nil.
func routeWith(r *dispatchpb.MeshRoute, usable endpointFilter) *dispatchpb.MeshRoute {
	if r == nil {
		return nil
	}
	endpoints, server := usable(r.GetEndpoints()), routeWith(r.GetGuard().GetServer(), usable)
	if len(endpoints) == len(r.GetEndpoints()) && server == r.GetGuard().GetServer() {
		return r
	}
	r = protocopy.Shallow(r)
	r.Endpoints = endpoints
	if server != nil {
		r.Guard = protocopy.Shallow(r.GetGuard())
		r.Guard.Server = server
	}
	return r
}
