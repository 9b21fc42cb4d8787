package worker

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/sharded"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/worker/task"
)

// Proxy is the node's HTTP proxy.
type Proxy interface {
	// Set sets the hosts to serve at an index, without blocking. The parameter "excluded" lists the IDs of local tasks
	// that must get no requests.
	Set(hosts sharded.Map[*dispatchpb.MeshHost], excluded []string, index uint64)
	// Applied returns the given index, capped at the highest index that the proxy has applied. Changed notifies its
	// single reader that the result may have changed.
	Applied(index uint64) uint64
	Changed() <-chan struct{}
}

// applyHosts updates the host names of HTTP routes, and the ports on which local tasks serve those routes. h.tasks and
// h.balancers must be complete. earlier is the previous desired state.
func (h *desiredState) applyHosts(earlier *desiredState, changed []*dispatchpb.MeshHost, gone []string) {
	put := make(map[string]*dispatchpb.MeshHost, len(changed))
	for _, host := range changed {
		put[host.GetName()] = host
	}
	before := h.hosts
	h.hosts = h.hosts.With(put, gone...)
	for _, name := range h.hosts.Since(before) {
		h.routeCounts.add(before.Get(name), -1)
		h.routeCounts.add(h.hosts.Get(name), 1)
	}

	h.routed = make(map[string][]ingress.Listener)
	byService, added := make(map[string][]string), false
	for id, t := range h.tasks {
		byService[t.GetTask().GetServiceId()] = append(byService[t.GetTask().GetServiceId()], id)
		if ports := earlier.routed[id]; ports != nil {
			h.routed[id] = ports
		}
		added = added || earlier.tasks[id] == nil
	}
	if added {
		changed = h.hosts.Values()
	}
	if len(changed) > 0 {
		h.openRouted(changed, byService)
	}
}

// openRouted adds to h.routed the ports on which local tasks serve the given HTTP hosts. byService lists the IDs of
// each service's local tasks. A port opens before its task is ready, because another node's proxy may receive the
// endpoint before this node does.
func (h *desiredState) openRouted(hosts []*dispatchpb.MeshHost, byService map[string][]string) {
	balancers := make(map[string]*dispatchpb.MeshService, h.balancers.Len())
	for _, s := range h.balancers.All() {
		balancers[s.GetServiceId()] = s.MeshService
	}
	for _, host := range hosts {
		for _, r := range upstreams(host) {
			b := balancers[r.GetServiceId()]
			for i, p := range b.GetBalancer().GetPorts() {
				if p.GetPort() == r.GetRoute().GetPort() && port.IsTCP(p) {
					for _, e := range b.GetUnready() {
						h.addRouted(e.GetTaskId(), uint32(targetOf(e, i)))
					}
				}
			}
			for _, id := range byService[r.GetServiceId()] {
				h.addRouted(id, r.GetRoute().GetPort())
			}
			for _, e := range r.GetEndpoints() {
				h.addRouted(e.GetTaskId(), e.GetTarget())
			}
		}
	}
}

// upstreams returns the routes of a host that forward requests, and the authentication servers in the cluster.
func upstreams(host *dispatchpb.MeshHost) (all []*dispatchpb.MeshRoute) {
	for _, r := range host.GetRoutes() {
		if r.GetRoute().GetRedirectTo() == "" {
			all = append(all, r)
		}
		if server := r.GetGuard().GetServer(); server != nil {
			all = append(all, server)
		}
	}
	return all
}

func (h *desiredState) addRouted(taskID string, target uint32) {
	l := ingress.Listener{Protocol: unix.IPPROTO_TCP, Port: uint16(target)}
	if target != 0 && h.tasks[taskID] != nil && !slices.Contains(h.routed[taskID], l) {
		h.routed[taskID] = append(slices.Clip(h.routed[taskID]), l)
	}
}

// notServing returns the sorted IDs of the local tasks that have routes but accept no connections right now.
func notServing(h *desiredState, tasks map[string]task.Snapshot) (ids []string) {
	for id := range h.routed {
		if !tasks[id].Serving {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// followChanges calls changed after each change of p, until ctx is done. p may be nil.
func followChanges(ctx context.Context, p interface{ Changed() <-chan struct{} }, changed func()) error {
	for p != nil {
		select {
		case <-ctx.Done():
			return nil
		case <-p.Changed():
			changed()
		}
	}
	return nil
}

// awaitedPorts returns the TCP ports on which a task receives traffic from routes and from the VIPs of balancers.
func awaitedPorts(h *desiredState, t *clusterpb.Task) []uint16 {
	if network.Instead(t.GetSpec()) == network.Host {
		return nil // only the listeners in a task's own namespace can be checked
	}
	ports := balancedPortsOn(h, t.GetNodeId())[t.GetId()].virtual
	for _, l := range h.routed[t.GetId()] {
		ports = append(ports, l.Port)
	}
	return ports
}

// isAlone reports whether the ports that a task publishes in the mesh have no other endpoint.
func isAlone(h *desiredState, t *clusterpb.Task) bool {
	isOther := func(e *dispatchpb.MeshEndpoint) bool { return e.GetTaskId() != t.GetId() }
	return !slices.ContainsFunc(t.GetPorts(), func(p *clusterpb.Port) bool {
		return port.IsMeshed(p) && slices.ContainsFunc(h.ports[port.Of(p)].GetEndpoints(), isOther)
	})
}

// routeCounts are the numbers of routes without and with TLS.
type routeCounts struct{ plain, secure int }

// add adds n for each route of a host, which may be nil.
func (c *routeCounts) add(host *dispatchpb.MeshHost, n int) {
	for _, r := range host.GetRoutes() {
		switch {
		case r.GetBarrier():
		case r.GetRoute().GetTls() == clusterpb.Route_TLS_OFF:
			c.plain += n
		default:
			c.secure += n
		}
	}
}
