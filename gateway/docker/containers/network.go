package containers

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/container"
	dockernetwork "github.com/moby/moby/api/types/network"

	"github.com/muster/muster/gateway/docker/internal/runspec"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
)

func networkMode(v view) string {
	if s, ok := runspec.Stored(v.GetStandalone().GetSpec()); ok {
		return string(s.HostConfig.NetworkMode)
	}
	return cmp.Or(network.Instead(v.GetTask().GetSpec()), dockernetwork.NetworkDefault)
}

// endpoints returns the container's networks by name. Addresses are included only while the
// container runs, because they may be reassigned afterwards.
func endpoints(v view) map[string]*dockernetwork.EndpointSettings {
	if c := v.GetStandalone(); c != nil {
		return standaloneEndpoints(c)
	}
	all := make(map[string]*dockernetwork.EndpointSettings)
	if name := network.Instead(v.GetTask().GetSpec()); name != "" {
		all[name] = &dockernetwork.EndpointSettings{NetworkID: name}
	}
	for _, a := range v.task().NetworksAttachments {
		e := &dockernetwork.EndpointSettings{NetworkID: a.Network.ID}
		for _, p := range a.Addresses {
			switch {
			case !v.running():
			case p.Addr().Is4():
				e.IPAddress, e.IPPrefixLen = p.Addr(), p.Bits()
			default:
				e.GlobalIPv6Address, e.GlobalIPv6PrefixLen = p.Addr(), p.Bits()
			}
		}
		all[cmp.Or(a.Network.Spec.Name, a.Network.ID)] = e
	}
	return all
}

// exposedPorts skips invalid ports, because an image may declare any string.
func exposedPorts(v view) (list []dockernetwork.Port) {
	for _, written := range slices.Concat(v.GetExposedPorts(), v.GetStandalone().GetSpec().GetExposedPorts()) {
		if p, err := dockernetwork.ParsePort(written); err == nil {
			list = append(list, p)
		}
	}
	return list
}

// ports returns the ports of a running container: those published on its node, and those that its
// image declares. As in Docker, routing mesh ports belong to the service.
func ports(v view) []container.PortSummary {
	list := []container.PortSummary{}
	if !v.running() {
		return list
	}
	if c := v.GetStandalone(); c != nil {
		list = append(list, standalonePorts(c)...)
	} else if v.isMain() {
		for _, p := range v.GetTask().GetStatus().GetHostPorts() {
			ip, _ := netip.ParseAddr(p.GetHostIp())
			list = append(list, container.PortSummary{
				IP: cmp.Or(ip, netip.IPv4Unspecified()), PrivatePort: uint16(p.GetTarget()), PublicPort: uint16(p.GetPublished()), Type: port.ProtocolName(p.GetProtocol()),
			})
		}
	}
	for _, p := range exposedPorts(v) {
		if !slices.ContainsFunc(list, func(published container.PortSummary) bool { return keyOf(published) == p }) {
			list = append(list, container.PortSummary{PrivatePort: p.Num(), Type: string(p.Proto())})
		}
	}
	return list
}

func keyOf(p container.PortSummary) dockernetwork.Port {
	key, _ := dockernetwork.PortFrom(p.PrivatePort, dockernetwork.IPProtocol(p.Type))
	return key
}

// portMap returns [ports] in the format of "docker inspect". An unpublished port maps to null.
func portMap(v view) dockernetwork.PortMap {
	all := make(dockernetwork.PortMap)
	for _, p := range ports(v) {
		bindings := all[keyOf(p)]
		if p.PublicPort != 0 {
			bindings = append(bindings, dockernetwork.PortBinding{HostIP: p.IP, HostPort: strconv.Itoa(int(p.PublicPort))})
		}
		all[keyOf(p)] = bindings
	}
	return all
}
