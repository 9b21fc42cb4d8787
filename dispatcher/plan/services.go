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
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// nextServices returns the services after some may have changed, which are the
// same if none did.
func (m *mesh) nextServices(v View, changed map[string]struct{}) sharded.Map[[]*dispatchpb.MeshService] {
	news := make(map[string][]*dispatchpb.MeshService)
	for id := range m.withCalled(v, changed) {
		old := m.services.Get(id)
		// What is as it was keeps its identity: only what really changed is sent.
		now := keepServices(old, servicesOf(v, id))
		if !slices.Equal(old, now) {
			news[id] = now
		}
	}
	return withLists(m.services, news)
}

func keepServices(old, next []*dispatchpb.MeshService) []*dispatchpb.MeshService {
	for i := range next {
		for _, o := range old {
			if proto.Equal(o, next[i]) {
				next[i] = o
			}
		}
	}
	return next
}

// servicesOf returns a service once for each of its networks, in order of their
// ids, with the tasks there that take connections. It is in those that its spec
// names, and in others for as long as a task of it is: nodes know who may call that.
//
// A service that was removed is in none, though its tasks are about to stop:
// its name may be another's by now, and its virtual addresses too. By that nodes
// know that nobody calls them any more.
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
				ServiceId: id, NetworkId: networkID, Name: svc.GetSpec().GetName(), Aliases: aliases(), Ports: listening(svc.GetPorts()),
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
	for t, a := range present(v, id) {
		in(a.GetNetworkId(), func() []string { return aliasesIn(v, t, a.GetNetworkId()) })
	}
	for t := range taking(v, svc, id) {
		for _, a := range network.Own(t.GetAttachments()) {
			if len(a.GetAddresses()) == 0 {
				continue
			}
			s := found[a.GetNetworkId()]
			for _, alias := range a.GetAliases() {
				if !slices.Contains(s.GetAliases(), alias) {
					s.Aliases = append(slices.Clip(s.GetAliases()), alias)
				}
			}
			e := &dispatchpb.ServiceEndpoint{TaskId: t.GetId(), NodeId: t.GetNodeId(), Slot: t.GetSlot(), Addresses: a.GetAddresses()}
			if t.GetSlotNodeId() != "" {
				e.Slot = 0
			}
			s.Endpoints = append(s.GetEndpoints(), e)
		}
	}
	for _, a := range svc.GetVirtual() {
		s := in(a.GetNetworkId(), func() []string { return nil })
		if spec.VirtualIn(svc, a.GetNetworkId()) == a {
			s.Virtual = a.GetAddresses()
		} else {
			s.Former = append(s.GetFormer(), a.GetAddresses()...)
		}
	}
	for _, s := range found {
		guard(v, svc, s)
	}
	return slices.SortedFunc(maps.Values(found), compareServices)
}

// aliasesIn returns the further names that the task's own spec has in a network.
func aliasesIn(v View, t *clusterpb.Task, networkID string) []string {
	n, _ := v.Network(networkID)
	for _, a := range t.GetSpec().GetNetworks() {
		if a.GetNetwork() == n.GetSpec().GetName() {
			return a.GetAliases()
		}
	}
	return nil
}

// listening returns on which ports the tasks of a service are known to listen:
// those behind its published ones.
func listening(published []*clusterpb.Port) (ports []*dispatchpb.ServicePort) {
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
