package plan

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/sharded"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// nextServices returns the mesh's services, recomputed for the services that may have changed. It returns the existing
// map if no service has changed.
func (m *mesh) nextServices(v View, stale staleRule, d dirtySet) sharded.Map[[]*dispatchpb.MeshService] {
	updated := make(map[string][]*dispatchpb.MeshService)
	for id := range m.withCallees(v, d.services) {
		old := m.services.Get(id)
		// Unchanged entries keep their pointers, so that only real changes are sent.
		now, spliced := splice{v, id, d.tasks[id]}.services(old)
		if !spliced {
			now = keepServices(old, slices.Concat(servicesOf(v, id), containersOn(v, stale, id), balancerEntries(v, id)))
		}
		if !slices.Equal(old, now) {
			updated[id] = now
		}
	}
	return withLists(m.services, updated)
}

func keepServices(old, next []*dispatchpb.MeshService) []*dispatchpb.MeshService {
	for i := range next {
		for _, o := range old {
			if o.GetServiceId() == next[i].GetServiceId() && proto.Equal(o, next[i]) {
				next[i] = o
			}
		}
	}
	return next
}

// servicesOf returns one entry for each of a service's networks, sorted by network ID. Each entry lists the tasks that
// accept connections in that network. The result covers the networks in the spec. It also covers any other network that
// a task is still attached to, so that nodes have the network policy for that task.
//
// A removed service has no entries, even while its tasks are still stopping: its name and its VIPs may already belong
// to another service. Nodes infer from the missing entries that the tasks receive no more connections.
func servicesOf(v View, id string) []*dispatchpb.MeshService {
	svc, ok := v.Service(id)
	if !ok {
		return nil
	}
	found := make(map[string]*dispatchpb.MeshService)
	in := func(networkID string, aliases func() []string) *dispatchpb.MeshService {
		if found[networkID] == nil {
			n, _ := v.Network(networkID)
			found[networkID] = &dispatchpb.MeshService{
				ServiceId: id, NetworkId: networkID, Name: svc.GetSpec().GetName(), Aliases: aliases(), Ports: listeningPorts(svc.GetPorts()),
				Local: n.GetSpec().GetLocal(), OnDemand: autoscale.OnDemand(svc), Stack: stack.Of(svc.GetSpec()),
			}
		}
		return found[networkID]
	}
	for _, a := range svc.GetSpec().GetTask().GetNetworks() {
		if n, ok := v.NetworkByName(a.GetNetwork()); ok {
			in(n.GetId(), a.GetAliases)
		}
	}
	for t, a := range activeAttachments(v, id) {
		in(a.GetNetworkId(), func() []string { return aliasesIn(v, t, a.GetNetworkId()) })
	}
	addEndpoints(v, svc, found)
	addUnready(v, svc, found)
	for _, a := range svc.GetVirtual() {
		s := in(a.GetNetworkId(), func() []string { return nil })
		s.AllocatedAt = later(s.GetAllocatedAt(), a.GetAllocatedAt())
		if spec.VirtualIn(svc, a.GetNetworkId()) == a {
			s.Virtual = a.GetAddresses()
		} else {
			s.Former = append(s.GetFormer(), a.GetAddresses()...)
		}
	}
	for _, s := range found {
		setAllowedCallers(v, svc, s)
		s.TaskPolicies = taskPolicies(v, svc, s.GetNetworkId())
		s.TrafficDistribution = meshDistribution(v, svc.GetSpec().GetTrafficDistribution(), s.GetEndpoints())
	}
	return slices.SortedFunc(maps.Values(found), compareServices)
}

// addEndpoints adds a service's serving tasks and their aliases to its entries, which are keyed by network ID.
func addEndpoints(v View, svc *clusterpb.Service, entries map[string]*dispatchpb.MeshService) {
	for t := range tasksWhere(v, svc.GetId(), newSteering(v, svc).servesName) {
		for _, a := range network.Own(t.GetAttachments()) {
			if len(a.GetAddresses()) == 0 {
				continue
			}
			s := entries[a.GetNetworkId()]
			for _, alias := range a.GetAliases() {
				if !slices.Contains(s.GetAliases(), alias) {
					s.Aliases = append(slices.Clip(s.GetAliases()), alias)
				}
			}
			e := endpointOf(v, t, a)
			e.Zone = endpointZone(v, svc.GetSpec().GetTrafficDistribution(), t)
			s.Endpoints = append(s.GetEndpoints(), e)
		}
	}
}

// endpointOf returns a task as an endpoint in the network of one of its attachments.
func endpointOf(v View, t *clusterpb.Task, a *clusterpb.Attachment) *dispatchpb.ServiceEndpoint {
	n, _ := v.Node(t.GetNodeId())
	e := &dispatchpb.ServiceEndpoint{TaskId: t.GetId(), NodeId: t.GetNodeId(), Slot: t.GetSlot(), Addresses: a.GetAddresses(), Hostname: spec.Hostname(t, n)}
	if t.GetSlotNodeId() != "" {
		e.Slot = 0
	}
	return e
}

// addUnready adds a service's unready tasks to its entries, which are keyed by network ID. An unready task should run
// but is not serving. These tasks are listed because the members of a clustered application must find each other before
// they can become healthy.
//
// If a task cannot be reached, the hostname from its spec is still listed, without addresses. Otherwise that name would
// resolve to another stack's task or to an external host in the meantime.
func addUnready(v View, svc *clusterpb.Service, entries map[string]*dispatchpb.MeshService) {
	isServing := newSteering(v, svc).servesName
	for t := range v.TasksOf(svc.GetId()) {
		n, _ := v.Node(t.GetNodeId())
		if t.GetDesired() > lifecycle.Running || isServing(t, n) {
			continue
		}
		for networkID, s := range entries {
			if a := network.In(t.GetAttachments(), networkID); len(a.GetAddresses()) > 0 && isAlive(t, n) {
				s.Unready = append(s.GetUnready(), endpointOf(v, t, a))
			} else if name := spec.Hostname(t, n); name != "" {
				s.Unready = append(s.GetUnready(), &dispatchpb.ServiceEndpoint{TaskId: t.GetId(), Hostname: name})
			}
		}
	}
}

// aliasesIn returns the aliases that the task's own spec has in a network.
func aliasesIn(v View, t *clusterpb.Task, networkID string) []string {
	n, _ := v.Network(networkID)
	for _, a := range t.GetSpec().GetNetworks() {
		if a.GetNetwork() == n.GetSpec().GetName() {
			return a.GetAliases()
		}
	}
	return nil
}

// listeningPorts returns the ports that a service's tasks are known to listen on: the targets of its
// published ports.
func listeningPorts(published []*clusterpb.Port) (ports []*dispatchpb.ServicePort) {
	for _, p := range published {
		ports = append(ports, &dispatchpb.ServicePort{Protocol: port.Protocol(p), Target: p.GetTarget()})
	}
	compare := func(a, b *dispatchpb.ServicePort) int {
		return cmp.Or(cmp.Compare(a.GetProtocol(), b.GetProtocol()), cmp.Compare(a.GetTarget(), b.GetTarget()))
	}
	slices.SortFunc(ports, compare)
	return slices.CompactFunc(ports, func(a, b *dispatchpb.ServicePort) bool { return compare(a, b) == 0 })
}

func compareServices(a, b *dispatchpb.MeshService) int {
	return cmp.Or(cmp.Compare(a.GetServiceId(), b.GetServiceId()), cmp.Compare(a.GetNetworkId(), b.GetNetworkId()))
}
