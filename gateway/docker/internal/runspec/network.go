package runspec

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"

	"github.com/muster/muster/internal/api/dockererr"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// convertNetworks converts the network mode and the endpoints. As in Docker, a request without endpoints is connected
// to the network that the mode names. If there are endpoints, that network comes first.
func convertNetworks(c *converter, endpoints map[string]*network.EndpointSettings, mac network.HardwareAddr) {
	mode := string(c.HostConfig.NetworkMode)
	for _, name := range slices.Sorted(maps.Keys(endpoints)) {
		e := Endpoint(name, endpoints[name])
		if e.GetNetwork() == mode {
			c.spec.Endpoints = slices.Insert(c.spec.GetEndpoints(), 0, e)
		} else {
			c.spec.Endpoints = append(c.spec.Endpoints, e)
		}
	}
	if len(endpoints) == 0 {
		c.spec.Endpoints = []*standalonepb.EndpointSpec{{Network: mode}}
	}
	first := c.spec.GetEndpoints()[0]
	c.rejectIf(len(mac) > 0 && first.GetMacAddress() != "" && first.GetMacAddress() != mac.String(),
		"the container-wide MAC address must match the endpoint-specific MAC address for the main network, or be left empty")
	first.MacAddress = cmp.Or(first.GetMacAddress(), mac.String())
	for _, link := range links(c.HostConfig.Links) {
		if !slices.Contains(first.GetLinks(), link) { // the docker CLI sends links in HostConfig and in the endpoint
			first.Links = append(first.Links, link)
		}
	}
	convertNetworkMode(c, first)
}

// convertNetworkMode converts the network modes host, none and container. A container in one of these modes has no
// network connections of its own, so its endpoints are removed.
func convertNetworkMode(c *converter, first *standalonepb.EndpointSpec) {
	h := c.HostConfig
	for _, e := range c.spec.GetEndpoints() {
		exclusive := e.GetNetwork() == network.NetworkHost || e.GetNetwork() == network.NetworkNone || h.NetworkMode.IsContainer()
		c.rejectIf(exclusive && len(c.spec.GetEndpoints()) > 1, "the network modes host, none and container cannot be combined with other networks")
	}
	switch {
	case h.NetworkMode.IsContainer() || h.NetworkMode == "container":
		c.spec.NetworkMode, c.spec.NetworkContainer = standalonepb.Spec_NETWORK_MODE_CONTAINER, h.NetworkMode.ConnectedContainer()
		c.rejectIf(len(h.PortBindings) > 0 || h.PublishAllPorts, "conflicting options: port publishing and the container type network mode")
		c.rejectIf(len(c.Config.ExposedPorts) > 0, "conflicting options: port exposing and the container type network mode")
	case h.NetworkMode.IsNone() || first.GetNetwork() == network.NetworkNone || c.Config.NetworkDisabled:
		c.spec.NetworkMode = standalonepb.Spec_NETWORK_MODE_NONE
	case h.NetworkMode.IsHost() || first.GetNetwork() == network.NetworkHost:
		c.spec.NetworkMode = standalonepb.Spec_NETWORK_MODE_HOST
	default:
		return
	}
	const undefined = "can't be used with links. This would result in undefined behavior"
	c.rejectIf(len(first.GetLinks()) > 0 && h.NetworkMode.IsContainer(), "conflicting options: container type network %s", undefined)
	c.rejectIf(len(first.GetLinks()) > 0 && h.NetworkMode.IsHost(), "conflicting options: host type networking %s", undefined)
	c.rejectIf(len(first.GetLinks()) > 0, "conflicting options: links and the network mode")
	c.rejectIf(first.GetMacAddress() != "", "conflicting options: mac-address and the network mode")
	c.rejectIf(len(first.GetAddresses()) > 0, dockererr.AddressNeedsUserNetwork)
	c.rejectIf(len(first.GetAliases()) > 0, dockererr.AliasNeedsUserNetwork)
	c.spec.Endpoints = nil
}

// Endpoint converts the settings e of a connection to a network. e may be nil. It omits the fields that report the
// state of a connection, because clients send back the settings that they have inspected.
func Endpoint(name string, e *network.EndpointSettings) *standalonepb.EndpointSpec {
	if name == network.NetworkDefault {
		name = network.NetworkBridge
	}
	if e == nil {
		return &standalonepb.EndpointSpec{Network: name}
	}
	out := &standalonepb.EndpointSpec{
		Network: name, Aliases: e.Aliases, Links: links(e.Links), MacAddress: e.MacAddress.String(), Options: e.DriverOpts,
		GatewayPriority: int32(min(max(e.GwPriority, math.MinInt32), math.MaxInt32)),
	}
	if ipam := e.IPAMConfig; ipam != nil {
		out.Addresses, out.LinkLocalAddresses = addresses(ipam.IPv4Address, ipam.IPv6Address), addresses(ipam.LinkLocalIPs...)
	}
	return out
}

func addresses(list ...netip.Addr) (out []string) {
	for _, addr := range list {
		if addr.IsValid() {
			out = append(out, addr.Unmap().String())
		}
	}
	return out
}

// links returns links as CONTAINER[:ALIAS]. It also accepts the format of "docker inspect", /CONTAINER:/SELF/ALIAS.
func links(list []string) (out []string) {
	for _, written := range list {
		link, alias, _ := strings.Cut(strings.TrimPrefix(written, "/"), ":")
		if alias != "" {
			link += ":" + path.Base(alias)
		}
		out = append(out, link)
	}
	return out
}

func convertPorts(c *converter) {
	h := c.HostConfig
	for _, p := range sortedPorts(c.Config.ExposedPorts) {
		checkPort(c, p)
		c.spec.ExposedPorts = append(c.spec.ExposedPorts, p.String())
	}
	if c.spec.GetNetworkMode() != standalonepb.Spec_NETWORK_MODE_UNSPECIFIED {
		c.warnIf(len(h.PortBindings) > 0, "Published ports are discarded when using %s network mode", h.NetworkMode)
		return
	}
	c.spec.PublishAll = h.PublishAllPorts
	for _, p := range sortedPorts(h.PortBindings) {
		checkPort(c, p)
		bindings := h.PortBindings[p]
		if len(bindings) == 0 {
			bindings = []network.PortBinding{{}} // any free port
		}
		for _, b := range bindings {
			published, err := network.ParsePortRange(cmp.Or(b.HostPort, "0"))
			c.rejectIf(err != nil, "invalid port specification: %q", b.HostPort)
			out := &standalonepb.PortBinding{Protocol: string(p.Proto()), Target: uint32(p.Num()), Published: uint32(published.Start())}
			if b.HostIP.IsValid() {
				out.HostIp = b.HostIP.Unmap().String()
			}
			if published.End() > published.Start() {
				out.PublishedEnd = uint32(published.End())
			}
			c.spec.Ports = append(c.spec.Ports, out)
		}
	}
}

func sortedPorts[V any](ports map[network.Port]V) []network.Port {
	return slices.SortedFunc(maps.Keys(ports), func(a, b network.Port) int {
		return cmp.Or(cmp.Compare(a.Num(), b.Num()), cmp.Compare(a.Proto(), b.Proto()))
	})
}

func checkPort(c *converter, p network.Port) {
	known := slices.Contains([]network.IPProtocol{network.TCP, network.UDP, network.SCTP}, p.Proto())
	c.rejectIf(p.Num() == 0 || !known, "invalid port specification: %q", p.String())
}
