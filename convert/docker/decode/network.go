package decode

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	mobynetwork "github.com/moby/moby/api/types/network"
	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/internal/api/ingressview"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/network"
)

// Networks indexes the cluster's networks. muster's specs refer to networks by name, Docker's by
// ID.
type Networks struct{ byID, byName map[string]*clusterpb.Network }

// NewNetworks indexes a list of networks.
func NewNetworks(list []*controlpb.NetworkView) Networks {
	out := Networks{make(map[string]*clusterpb.Network), make(map[string]*clusterpb.Network)}
	for _, v := range list {
		n := v.GetNetwork()
		out.byID[n.GetId()], out.byName[n.GetSpec().GetName()] = n, n
	}
	return out
}

// useIDs replaces names with IDs. A network that no longer exists keeps its name.
func (n Networks) useIDs(list []swarm.NetworkAttachmentConfig) {
	for i, a := range list {
		list[i].Target = cmp.Or(n.byName[a.Target].GetId(), a.Target)
	}
}

// Network is the body of a request that creates a network.
type Network struct {
	mobynetwork.CreateRequest
	// CheckDuplicate is sent by old clients. Names are always unique.
	CheckDuplicate bool
}

// NetworkSpec returns the spec of a new network. As in Docker, the default driver is bridge. A spec cannot express
// ConfigOnly or ConfigFrom, so a caller that supports them must clear them.
func NetworkSpec(n Network) (*clusterpb.NetworkSpec, error) {
	r, ipam := new(reader), orZero(n.IPAM)
	oneOf(r, "Driver", n.Driver, docker.DriverOverlay, docker.DriverBridge)
	oneOf(r, "Scope", n.Scope, docker.ScopeSwarm, docker.ScopeLocal)
	oneOf(r, "IPAM.Driver", ipam.Driver, "default")
	r.unsupported(n.Driver == docker.DriverOverlay && n.Scope == docker.ScopeLocal, "Scope", "an overlay network has the scope swarm")
	r.unsupported(n.ConfigOnly, "ConfigOnly", "a network has one configuration for all nodes")
	r.unsupported(orZero(n.ConfigFrom).Network != "", "ConfigFrom", "a network has one configuration for all nodes")
	out := &clusterpb.NetworkSpec{
		Name: n.Name, Labels: n.Labels, Options: make(map[string]string), Local: n.Driver != docker.DriverOverlay,
		Ipv4: n.EnableIPv4, Ipv6: *cmp.Or(n.EnableIPv6, &n.Ingress), // published ports are reachable over IPv6 by default
		Internal: n.Internal, Attachable: n.Attachable, Ingress: n.Ingress,
	}
	for _, name := range slices.Sorted(maps.Keys(n.Options)) {
		option, _ := network.OptionNamed(name) // an unknown option is passed on, and the managers reject it
		out.Options[cmp.Or(option.Name, name)] = n.Options[name]
	}
	for _, c := range ipam.Config {
		out.Subnets = append(out.Subnets, subnetSpec(r, c))
	}
	return out, r.err
}

// NetworkForm returns the values of request n that were lost in its conversion to s, or nil if none were lost.
// They let clients read the network back as it was sent.
func NetworkForm(n Network, s *clusterpb.NetworkSpec) *clusterpb.DockerForm {
	created := &clusterpb.Network{Spec: s}
	for _, subnet := range s.GetSubnets() {
		created.Subnets = append(created.Subnets, subnet.GetSubnet())
	}
	shown := docker.NetworkOf(created)
	slices.SortStableFunc(shown.IPAM.Config, ipv4First)
	// Every network has IPAM and ConfigFrom, even if the request omits them.
	sent := mobynetwork.CreateRequest{Scope: n.Scope, Options: n.Options, IPAM: new(orZero(n.IPAM)), ConfigFrom: new(orZero(n.ConfigFrom))}
	fields := lostFields(sent, networkRequest(shown))
	if n.Ingress && orZero(n.EnableIPv6) {
		fields[ingressview.RequestedIPv6] = []byte("true")
	}
	return orNil(&clusterpb.DockerForm{Fields: fields})
}

// ShowNetwork returns n in Docker's format, without Services.
func ShowNetwork(n *clusterpb.Network) docker.Network {
	out := docker.NetworkOf(n)
	shown := networkRequest(out)
	sent := restoreFields(shown, n.GetDockerForm().GetFields(), func(r mobynetwork.CreateRequest) bool {
		if r.IPAM == nil {
			return false
		}
		r.ConfigFrom = nil // it only names the origin of the settings
		r.IPAM = &mobynetwork.IPAM{Driver: r.IPAM.Driver, Config: slices.SortedStableFunc(slices.Values(r.IPAM.Config), ipv4First)}
		meaning, _ := NetworkSpec(Network{CreateRequest: shown})
		other, err := NetworkSpec(Network{CreateRequest: r})
		return err == nil && proto.Equal(other, meaning)
	})
	out.Scope, out.Options, out.IPAM = sent.Scope, sent.Options, *sent.IPAM
	out.ConfigFrom = orZero(sent.ConfigFrom)
	return out
}

// networkRequest returns the settings of n that a conversion may change.
func networkRequest(n docker.Network) mobynetwork.CreateRequest {
	return mobynetwork.CreateRequest{Driver: n.Driver, Scope: n.Scope, Options: n.Options, IPAM: &n.IPAM, ConfigFrom: &n.ConfigFrom}
}

func ipv4First(a, b mobynetwork.IPAMConfig) int { return a.Subnet.Addr().Compare(b.Subnet.Addr()) }

func subnetSpec(r *reader, c mobynetwork.IPAMConfig) *clusterpb.SubnetSpec {
	if !c.Subnet.IsValid() {
		r.reject("IPAM.Config.Subnet", "each entry requires a subnet, such as 10.1.0.0/24")
	}
	out := &clusterpb.SubnetSpec{Subnet: c.Subnet.String(), Reserved: make(map[string]string)}
	if c.IPRange.IsValid() {
		out.Range = c.IPRange.String()
	}
	if c.Gateway.IsValid() {
		out.Reserved[c.Gateway.String()] = docker.Gateway
	}
	for name, addr := range c.AuxAddress {
		if _, taken := out.GetReserved()[addr.String()]; taken {
			r.reject("IPAM.Config.AuxiliaryAddresses", "%s is reserved twice", addr)
		}
		out.Reserved[addr.String()] = name
	}
	return out
}

// ConnectTask returns the request that connects a task's container to a network. The caller must set the network in the
// request.
func ConnectTask(c mobynetwork.ConnectRequest) (*controlpb.ConnectTaskRequest, error) {
	r, endpoint := new(reader), orZero(c.EndpointConfig)
	ipam := orZero(endpoint.IPAMConfig)
	out := &controlpb.ConnectTaskRequest{Task: c.Container, Aliases: endpoint.Aliases}
	for _, addr := range []netip.Addr{ipam.IPv4Address, ipam.IPv6Address} {
		if addr.IsValid() {
			out.Addresses = append(out.Addresses, addr.String())
		}
	}
	const reason = "only Aliases, IPv4Address and IPv6Address can be set for a task"
	r.unsupported(len(ipam.LinkLocalIPs) > 0, "EndpointConfig.IPAMConfig.LinkLocalIPs", reason)
	endpoint.Aliases, endpoint.IPAMConfig = nil, nil
	for field, v := range reflect.ValueOf(endpoint).Fields() {
		empty := v.IsZero() || (v.Kind() == reflect.Slice || v.Kind() == reflect.Map) && v.Len() == 0
		r.unsupported(!empty, "EndpointConfig."+field.Name, reason)
	}
	return out, r.err
}
