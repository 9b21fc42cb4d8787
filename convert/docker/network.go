package docker

import (
	"maps"
	"net/netip"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	ournetwork "github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
)

// The drivers and scopes of networks, as Docker calls them.
const (
	DriverOverlay = ournetwork.DriverOverlay
	DriverBridge  = ournetwork.DriverBridge

	ScopeSwarm = "swarm"
	ScopeLocal = "local"
	// Gateway is the name of the reserved subnet address that Docker shows as the gateway. Tasks use
	// a different, link-local gateway.
	Gateway = "gateway"
)

// Network is a network. Services lists the attached services by name, if requested.
type Network struct {
	network.Inspect
	Services map[string]NetworkService `json:",omitempty"`
}

// NetworkService is a service in a network. VIP is the first of VIPs.
type NetworkService struct {
	network.ServiceInfo
	VIPs  []netip.Addr `json:",omitempty"`
	Tasks []NetworkTask
}

// NetworkTask is a task in a network. EndpointID is the task's ID, EndpointIP is the first of
// Addresses, and Info contains the address of its node.
type NetworkTask struct {
	network.Task
	Addresses []netip.Addr
}

// NetworkDriver returns Docker's name for the driver of a network.
func NetworkDriver(n *clusterpb.Network) string { return ournetwork.Driver(n) }

// NetworkScope returns the Docker scope of a network.
func NetworkScope(n *clusterpb.Network) string {
	if NetworkDriver(n) == DriverOverlay {
		return ScopeSwarm
	}
	return ScopeLocal
}

// NetworkOf returns n in Docker's shape, without Services.
func NetworkOf(n *clusterpb.Network) Network {
	out := Network{Inspect: network.Inspect{
		Network: network.Network{
			Name:       n.GetSpec().GetName(),
			ID:         n.GetId(),
			Created:    n.GetCreatedAt().AsTime(),
			Scope:      NetworkScope(n),
			Driver:     NetworkDriver(n),
			IPAM:       network.IPAM{Driver: "default"},
			Internal:   n.GetSpec().GetInternal(),
			Attachable: n.GetSpec().GetAttachable(),
			Ingress:    n.GetId() == ournetwork.Ingress,
			Options:    labels(n.GetSpec().GetOptions()),
			Labels:     labels(n.GetSpec().GetLabels()),
		},
		Containers: map[string]network.EndpointResource{},
	}}
	// Show the "encrypted" option even if only the cluster-wide setting, not the spec, encrypts the network.
	if n.GetEncrypted() && !ournetwork.IsEncrypted(n.GetSpec()) {
		out.Options = maps.Clone(out.Options)
		out.Options[ournetwork.Encrypted] = ""
	}
	for _, subnet := range n.GetSubnets() {
		config := ipamConfig(subnet, n.GetSpec().GetSubnets())
		if config.Subnet.Addr().Is4() {
			out.EnableIPv4 = true
		} else {
			out.EnableIPv6 = true
		}
		out.IPAM.Config = append(out.IPAM.Config, config)
	}
	return out
}

// ipamConfig returns a subnet with its requested range and reserved addresses.
func ipamConfig(subnet string, requested []*clusterpb.SubnetSpec) network.IPAMConfig {
	out := network.IPAMConfig{Subnet: prefix(subnet)}
	for _, s := range requested {
		if s.GetSubnet() != subnet {
			continue
		}
		out.IPRange = prefix(s.GetRange())
		for addr, name := range s.GetReserved() {
			if name == Gateway {
				out.Gateway = address(addr)
				continue
			}
			if out.AuxAddress == nil {
				out.AuxAddress = make(map[string]netip.Addr)
			}
			out.AuxAddress[name] = address(addr)
		}
	}
	return out
}

// NetworkServicesOf returns a network's services in Docker's shape, by name. hosts maps node IDs to
// addresses.
func NetworkServicesOf(users []*controlpb.NetworkUser, hosts map[string]string) map[string]NetworkService {
	out := make(map[string]NetworkService, len(users))
	for _, u := range users {
		s := NetworkService{ServiceInfo: network.ServiceInfo{Ports: []string{}}, VIPs: addresses(u.GetVirtual()), Tasks: []NetworkTask{}}
		s.VIP = first(s.VIPs)
		for _, t := range u.GetTasks() {
			addrs := addresses(t.GetAddresses())
			s.Tasks = append(s.Tasks, NetworkTask{
				Task: network.Task{
					Name:       t.GetName() + "." + t.GetId(),
					EndpointID: t.GetId(),
					EndpointIP: first(addrs),
					Info:       map[string]string{"Host IP": hosts[t.GetNodeId()]},
				},
				Addresses: addrs,
			})
		}
		out[u.GetName()] = s
	}
	return out
}

// NetworkAttachment is a network that a spec names. Addresses are the requested static addresses,
// which Docker's services do not support.
type NetworkAttachment struct {
	swarm.NetworkAttachmentConfig
	Addresses []netip.Addr `json:",omitempty"`
}

func networks(list []*clusterpb.AttachmentSpec) (out []NetworkAttachment) {
	for _, a := range list {
		out = append(out, NetworkAttachment{
			swarm.NetworkAttachmentConfig{Target: a.GetNetwork(), Aliases: a.GetAliases()}, addresses(a.GetAddresses()),
		})
	}
	return out
}

// virtualIPs returns the VIPs that the service's name resolves to. Each VIP is shown as a single-address prefix
// (/32 or /128), because the service responds only at that address.
func virtualIPs(s *clusterpb.Service) (out []swarm.EndpointVirtualIP) {
	for _, a := range s.GetVirtual() {
		if spec.VirtualIn(s, a.GetNetworkId()) != a {
			continue
		}
		for _, addr := range addresses(a.GetAddresses()) {
			out = append(out, swarm.EndpointVirtualIP{NetworkID: a.GetNetworkId(), Addr: netip.PrefixFrom(addr, addr.BitLen())})
		}
	}
	return out
}

// The functions below ignore parse errors, because the cluster state contains only valid addresses and prefixes. An
// unset field parses to the zero value.

func address(s string) netip.Addr {
	a, _ := netip.ParseAddr(s)
	return a
}

func prefix(s string) netip.Prefix {
	p, _ := netip.ParsePrefix(s)
	return p
}

func addresses(list []string) (out []netip.Addr) {
	for _, s := range list {
		out = append(out, address(s))
	}
	return out
}

func first(list []netip.Addr) netip.Addr {
	if len(list) == 0 {
		return netip.Addr{}
	}
	return list[0]
}
