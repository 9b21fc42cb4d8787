package plan

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/muster/muster/internal/kubename"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// member is an unfinished task that matches a balancer's selector and has an address in the balancer's network.
type member struct {
	task      *clusterpb.Task
	node      *clusterpb.Node
	addresses []string
	// endpoint is true if the task may receive new connections.
	endpoint bool
}

// membersOf returns the members of a balancer, ordered by task ID.
func membersOf(v View, b *clusterpb.Balancer) (members []member) {
	in, _ := v.NetworkByName(b.GetSpec().GetNetwork())
	for svc, t := range stackTasks(v, b.GetSpec().GetStack()) {
		addresses := network.In(t.GetAttachments(), in.GetId()).GetAddresses()
		if len(addresses) == 0 || !spec.BalancerSelects(b.GetSpec(), svc.GetSpec(), t) {
			continue
		}
		n, _ := v.Node(t.GetNodeId())
		unready := b.GetSpec().GetIncludeUnready() && t.GetDesired() == lifecycle.Running && isAlive(t, n)
		members = append(members, member{t, n, addresses, unready || isServing(svc, t, n)})
	}
	slices.SortFunc(members, func(a, b member) int { return cmp.Compare(a.task.GetId(), b.task.GetId()) })
	return members
}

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
		Virtual:  b.GetVirtual().GetAddresses(),
		Balancer: &dispatchpb.MeshBalancer{Sticky: b.GetSpec().GetSticky(), ExternalName: b.GetSpec().GetExternalName()},
	}
	for _, p := range b.GetPorts() {
		s.Balancer.Ports = append(s.GetBalancer().GetPorts(), &dispatchpb.MeshBalancerPort{
			Name: p.GetName(), Protocol: port.Protocol(p), Port: p.GetPort(), Published: len(p.GetPublished()) > 0,
		})
	}
	for _, m := range membersOf(v, b) {
		e := &dispatchpb.ServiceEndpoint{TaskId: m.task.GetId(), NodeId: m.task.GetNodeId()}
		for _, p := range b.GetPorts() {
			e.Targets = append(e.GetTargets(), spec.BalancerTarget(p, m.task.GetSpec()))
		}
		if !m.endpoint {
			s.Unready = append(s.GetUnready(), e)
			continue
		}
		e.Addresses, e.IgnoreReadiness = m.addresses, b.GetSpec().GetIncludeUnready()
		if m.task.GetSpec().GetSubdomain() == b.GetSpec().GetName() {
			e.Hostname = strings.ToLower(spec.Hostname(m.task, m.node))
		}
		s.Endpoints = append(s.GetEndpoints(), e)
	}
	return []*dispatchpb.MeshService{s}
}

// balancerEndpoints returns the tasks that accept connections for a balancer's port, with their ingress addresses.
func balancerEndpoints(v View, b *clusterpb.Balancer, p *clusterpb.BalancerPort) (endpoints []*dispatchpb.MeshEndpoint) {
	for _, m := range membersOf(v, b) {
		addresses, target := network.Answering(m.task.GetAttachments()), spec.BalancerTarget(p, m.task.GetSpec())
		if m.endpoint && len(addresses) > 0 && target != 0 {
			endpoints = append(endpoints, &dispatchpb.MeshEndpoint{
				TaskId: m.task.GetId(), NodeId: m.task.GetNodeId(), Addresses: addresses, Target: target,
				IgnoreReadiness: b.GetSpec().GetIncludeUnready(),
			})
		}
	}
	return endpoints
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
			claims = append(claims, claim{declared: true, port: &dispatchpb.MeshPort{
				Protocol: port.Protocol(p), Published: pub.GetPort(), ServiceId: id, Allow: pub.GetAllow(),
				Endpoints: endpoints, Sticky: b.GetSpec().GetSticky(),
			}})
		}
	}
	return claims
}
