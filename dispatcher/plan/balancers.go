package plan

import (
	"iter"
	"slices"

	"github.com/muster/muster/internal/kube/kubename"
	"github.com/muster/muster/internal/kube/kubepod"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/raftstore/state"
)

// stackTasks yields the unfinished tasks of a stack's services, or of all services if the name is empty.
func stackTasks(v View, name string) iter.Seq2[*clusterpb.Service, *clusterpb.Task] {
	services := v.Services()
	if name != "" {
		services = slices.Values(state.StackServices(stateOf(v), name))
	}
	return func(yield func(*clusterpb.Service, *clusterpb.Task) bool) {
		for svc := range services {
			for t := range v.TasksOf(svc.GetId()) {
				if !lifecycle.Ended(t.GetStatus().GetState()) && !yield(svc, t) {
					return
				}
			}
		}
	}
}

// balancerEntries returns the entry for the VIP and the DNS names of the balancer with that ID, if there is one.
func balancerEntries(v View, id string) []*dispatchpb.MeshService {
	b, ok := state.Balancer(stateOf(v), id)
	if !ok {
		return nil
	}
	in, _ := v.NetworkByName(b.GetSpec().GetNetwork())
	s := &dispatchpb.MeshService{
		ServiceId: id, NetworkId: in.GetId(), Name: kubename.Host(b.GetSpec().GetStack(), b.GetSpec().GetName()),
		Virtual: b.GetVirtual().GetAddresses(), AllocatedAt: b.GetVirtual().GetAllocatedAt(),
		Balancer: &dispatchpb.MeshBalancer{Sticky: b.GetSpec().GetSticky(), ExternalName: b.GetSpec().GetExternalName()},
	}
	for _, p := range b.GetPorts() {
		s.Balancer.Ports = append(s.GetBalancer().GetPorts(), &dispatchpb.MeshBalancerPort{
			Name: p.GetName(), Protocol: port.Protocol(p), Port: p.GetPort(), Published: len(p.GetPublished()) > 0,
		})
	}
	for _, m := range membersOf(v, b) {
		e := &dispatchpb.ServiceEndpoint{TaskId: m.task.GetId(), NodeId: m.task.GetNodeId(), Targets: m.targets}
		if !m.endpoint {
			s.Unready = append(s.GetUnready(), e)
			continue
		}
		e.Addresses, e.Hostname, e.Outside, e.IgnoreReadiness = m.addresses, m.hostname, m.outside, m.ignoreReadiness
		e.Zone = endpointZone(v, b.GetSpec().GetTrafficDistribution(), m.task)
		s.Endpoints = append(s.GetEndpoints(), e)
	}
	s.TrafficDistribution = meshDistribution(v, b.GetSpec().GetTrafficDistribution(), s.GetEndpoints())
	return []*dispatchpb.MeshService{s}
}

// balancerEndpoints returns the members that published ports and routes use for a balancer's port.
func balancerEndpoints(v View, b *clusterpb.Balancer, p *clusterpb.BalancerPort) []*dispatchpb.MeshEndpoint {
	i := slices.Index(b.GetPorts(), p)
	var best bestEndpoints
	for _, m := range membersOf(v, b) {
		addresses, target := m.published(), m.targets[i]
		if !m.eligible || len(addresses) == 0 || target == 0 {
			continue
		}
		own := preferred
		if m.steering != nil {
			own = m.steering.onPort(m.task, target, port.IsTCP(p))
		}
		best.add(&dispatchpb.MeshEndpoint{
			TaskId: m.task.GetId(), NodeId: m.task.GetNodeId(), Addresses: addresses, Target: target,
			IgnoreReadiness: m.ignoreReadiness, Zone: endpointZone(v, b.GetSpec().GetTrafficDistribution(), m.task),
		}, own)
	}
	return best.list
}

// balancerClaims returns the published ports of the balancer with that ID, if there is one.
func balancerClaims(v View, id string) (claims []claim) {
	b, _ := state.Balancer(stateOf(v), id)
	for _, p := range b.GetPorts() {
		if len(p.GetPublished()) == 0 {
			continue
		}
		endpoints := balancerEndpoints(v, b, p)
		for _, pub := range p.GetPublished() {
			meshed := &dispatchpb.MeshPort{
				Protocol: port.Protocol(p), Published: pub.GetPort(), ServiceId: id, Allow: pub.GetAllow(),
				Endpoints: endpoints, Sticky: b.GetSpec().GetSticky(),
			}
			if !meshed.GetSticky() { // a client must reach the same endpoint through every node
				meshed.TrafficDistribution = meshDistribution(v, b.GetSpec().GetTrafficDistribution(), endpoints)
			}
			if listensOnNode(v, endpoints, pub.GetPort()) {
				// Nodes would forward connections to each other forever. Leave the port to the endpoints, unless that
				// would lift its restriction.
				if len(pub.GetAllow()) == 0 {
					continue
				}
				meshed.Endpoints = nil
			}
			claims = append(claims, claim{declared: true, port: meshed})
		}
	}
	return claims
}

// listensOnNode reports whether one of the endpoints is the given port of a node.
func listensOnNode(v View, endpoints []*dispatchpb.MeshEndpoint, number uint32) bool {
	return slices.ContainsFunc(endpoints, func(e *dispatchpb.MeshEndpoint) bool {
		if e.GetTarget() != number {
			return false
		}
		hasAddress := func(n *clusterpb.Node) bool { return slices.Contains(e.GetAddresses(), kubepod.HostIP(n)) }
		if n, ok := v.Node(e.GetNodeId()); ok {
			return hasAddress(n)
		}
		return slices.ContainsFunc(slices.Collect(v.Nodes()), hasAddress)
	})
}
