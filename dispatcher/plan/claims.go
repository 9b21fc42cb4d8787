package plan

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/sharded"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
)

// claim is one service's binding of one published port.
type claim struct {
	port *dispatchpb.MeshPort
	// declared is true if the service currently publishes the port. It is false if only tasks of an
	// earlier version publish it.
	declared bool
}

// nextClaims returns the claims, indexed by service and by port, recomputed for the services that may
// have changed. It returns the existing maps if no claim changed.
func (m *mesh) nextClaims(v View, d dirtySet) (byService, byPort sharded.Map[[]claim]) {
	updated := make(map[string][]claim)
	ports := make(map[string][]claim)
	at := func(c claim) string {
		k := port.Of(c.port).String()
		if _, open := ports[k]; !open {
			ports[k] = slices.Clone(m.ports.Get(k))
		}
		return k
	}
	for id := range d.services {
		old := m.claims.Get(id)
		// Unchanged ports keep their pointers, so that only real changes are sent.
		now, spliced := splice{v, id, d.tasks[id]}.claims(old)
		if !spliced {
			now = keepPorts(old, append(claimsOf(v, id), balancerClaims(v, id)...))
		}
		if slices.Equal(old, now) {
			continue
		}
		updated[id] = now
		for _, c := range old {
			k := at(c)
			ports[k] = slices.DeleteFunc(ports[k], func(o claim) bool { return o == c })
		}
		for _, c := range now {
			k := at(c)
			ports[k] = append(ports[k], c)
		}
	}
	if len(updated) == 0 {
		return m.claims, m.ports
	}
	for _, claims := range ports {
		slices.SortFunc(claims, compareClaims)
	}
	return withLists(m.claims, updated), withLists(m.ports, ports)
}

func keepPorts(old, next []claim) []claim {
	for i := range next {
		for _, o := range old {
			if proto.Equal(o.port, next[i].port) {
				next[i].port = o.port
			}
		}
	}
	return next
}

// compareClaims orders the services that claim the same port. A service that currently publishes
// the port wins over a service whose old tasks still use it. Then the lower ID wins.
func compareClaims(a, b claim) int {
	if a.declared != b.declared {
		if a.declared {
			return -1
		}
		return 1
	}
	return cmp.Compare(a.port.GetServiceId(), b.port.GetServiceId())
}

// owner returns the mesh port of the winning claim, which is the first. It returns nil if there are no
// claims.
func owner(claims []claim) *dispatchpb.MeshPort {
	if len(claims) == 0 {
		return nil
	}
	return claims[0].port
}

// claimsOf returns a service's published ports, sorted, with the tasks that accept connections.
func claimsOf(v View, serviceID string) []claim {
	found := make(map[port.Key]*claim)
	at := func(p *clusterpb.Port) *claim {
		k := port.Of(p)
		if found[k] == nil {
			found[k] = &claim{port: &dispatchpb.MeshPort{
				Protocol: k.Protocol, Published: k.Number, ServiceId: serviceID, HostIp: p.GetHostIp(), Allow: p.GetAllow(),
			}}
		}
		return found[k]
	}
	svc, _ := v.Service(serviceID) // nil if it was removed and its tasks are stopping
	distribution := svc.GetSpec().GetTrafficDistribution()
	for _, p := range svc.GetPorts() {
		if port.IsMeshed(p) {
			c := at(p)
			c.declared, c.port.OnDemand = true, autoscale.OnDemand(svc)
		}
	}
	steer, ranks := newSteering(v, svc), make(map[*claim]rank)
	for t := range tasksWhere(v, serviceID, steer.isEligible) {
		addresses := network.Answering(t.GetAttachments())
		if len(addresses) == 0 {
			continue
		}
		for _, p := range t.GetPorts() {
			if port.IsMeshed(p) {
				c := at(p)
				best := bestEndpoints{c.port.GetEndpoints(), ranks[c]}
				best.add(&dispatchpb.MeshEndpoint{
					TaskId: t.GetId(), Addresses: addresses, Target: p.GetTarget(), NodeId: t.GetNodeId(), Zone: endpointZone(v, distribution, t),
				}, steer.onPort(t, p.GetTarget(), port.IsTCP(p)))
				c.port.Endpoints, ranks[c] = best.list, best.rank
			}
		}
	}
	claims := make([]claim, 0, len(found))
	for _, c := range found {
		c.port.TrafficDistribution = meshDistribution(v, distribution, c.port.GetEndpoints())
		claims = append(claims, *c)
	}
	slices.SortFunc(claims, func(a, b claim) int { return port.Compare(a.port, b.port) })
	return claims
}
