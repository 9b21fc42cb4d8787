package services

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/raftstore/state"
)

// Network operations of TestSeededModel's model.

// someNetworks returns the names of a random subset of the existing networks.
func (m *model) someNetworks() string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(m.networks)) {
		if m.r.IntN(2) == 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

func (m *model) anyNetwork() string { return []string{"front", "back", "idle"}[m.r.IntN(3)] }

func (m *model) addNetwork() string {
	name := m.anyNetwork()
	_, err := controlpb.NewNetworkServiceClient(m.Control()).CreateNetwork(m.ctx, &controlpb.CreateNetworkRequest{
		Spec: &clusterpb.NetworkSpec{Name: name, Ipv6: m.r.IntN(2) == 0},
	})
	if m.networks[name] != errdefs.IsAlreadyExists(err) {
		m.t.Errorf("network %s: exists = %t, but create returned %v", name, m.networks[name], err)
	}
	m.accept("create network "+name, err, errdefs.IsAlreadyExists)
	m.networks[name] = true
	return "create network " + name
}

// removeNetwork expects a rejection while a service references the network or tasks are still
// attached to it.
func (m *model) removeNetwork() string {
	name := m.anyNetwork()
	used := false
	for _, w := range m.services {
		used = used || slices.Contains(strings.Fields(w.networks), name)
	}
	_, err := controlpb.NewNetworkServiceClient(m.Control()).RemoveNetwork(m.ctx, &controlpb.RemoveNetworkRequest{Network: name})
	if m.accept("remove network "+name, err, errdefs.IsNotFound, errdefs.IsFailedPrecondition) && used {
		m.t.Errorf("network %s was removed while services refer to it", name)
	}
	if m.networks[name] == errdefs.IsNotFound(err) {
		m.t.Errorf("network %s: exists = %t, but remove returned %v", name, m.networks[name], err)
	}
	if err == nil {
		delete(m.networks, name)
	}
	return "remove network " + name
}

// connect changes a service's networks.
func (m *model) connect() string {
	name, to := m.name(), m.someNetworks()
	desc := "connect " + name + " to " + to
	get, err := scenario.Services(m.Control()).GetService(m.ctx, &controlpb.GetServiceRequest{Service: name})
	if err == nil {
		next := get.GetService().GetSpec()
		scenario.InNetworks(to)(next)
		_, err = scenario.Services(m.Control()).UpdateService(m.ctx, &controlpb.UpdateServiceRequest{Service: name, Spec: next, Version: get.GetService().GetVersion()})
	}
	m.changed(desc, name, err, func(w *want) { w.networks = to })
	return desc
}

// specNetworks returns the networks in a service's spec, sorted.
func specNetworks(svc *clusterpb.Service) string {
	var names []string
	for _, a := range svc.GetSpec().GetTask().GetNetworks() {
		names = append(names, a.GetNetwork())
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// taskNetworks returns a task's networks except the ingress network, sorted.
func taskNetworks(s *state.State, t *clusterpb.Task) string {
	var names []string
	for _, a := range t.GetAttachments() {
		if a.GetNetworkId() != network.Ingress {
			n, _ := s.Network(a.GetNetworkId())
			names = append(names, n.GetSpec().GetName())
		}
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// compareNames compares a node's DNS results and VIP endpoints with the serving tasks.
func (m *model) compareNames(s *state.State, n *cluster.Node) {
	m.t.Helper()
	for svc := range s.Services() {
		for _, v := range svc.GetVirtual() {
			var serving []netip.Addr
			for t := range s.TasksOf(svc.GetId()) {
				if lifecycle.Serving(t) {
					serving = append(serving, addressesIn(t.GetAttachments(), v.GetNetworkId())...)
				}
			}
			behind := slices.Clone(n.Kernel.Behind(addressesIn(svc.GetVirtual(), v.GetNetworkId())[0]))
			slices.SortFunc(serving, netip.Addr.Compare)
			slices.SortFunc(behind, netip.Addr.Compare)
			if !slices.Equal(serving, behind) {
				m.t.Errorf("on %s, %s routes to %v, want %v", n.Name, svc.GetSpec().GetName(), behind, serving)
			}
		}
		for t := range s.TasksOn(n.ID) {
			if !lifecycle.Serving(t) {
				continue
			}
			var virtual []netip.Addr
			for _, a := range t.GetAttachments() {
				if in := addressesIn(svc.GetVirtual(), a.GetNetworkId()); len(in) > 0 {
					virtual = append(virtual, in[0]) // the IPv4 address
				}
			}
			found := n.Names.Ask(t.GetId(), svc.GetSpec().GetName())
			slices.SortFunc(virtual, netip.Addr.Compare)
			slices.SortFunc(found, netip.Addr.Compare)
			if !slices.Equal(virtual, found) {
				m.t.Errorf("on %s, %s resolves %s to %v, want %v", n.Name, cluster.Line(t), svc.GetSpec().GetName(), found, virtual)
			}
		}
	}
}

func addressesIn(attachments []*clusterpb.Attachment, networkID string) (addrs []netip.Addr) {
	for _, a := range attachments {
		if a.GetNetworkId() == networkID {
			for _, text := range a.GetAddresses() {
				addrs = append(addrs, netip.MustParseAddr(text))
			}
		}
	}
	return addrs
}
