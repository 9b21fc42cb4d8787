package hostnet

import (
	"net/netip"
	"slices"

	"github.com/muster/muster/ingress/dns/upstream"
	"github.com/muster/muster/ingress/internal/kernel"
)

const (
	// WidestRoute is the shortest prefix length for which a route counts as a network. VPNs use wider routes, such as
	// 128.0.0.0/1, in place of the default route.
	WidestRoute = 8
	// assumedBits is the assumed prefix length of the network around a private /32 address. Google Cloud configures
	// such addresses, and its default subnets are /20.
	assumedBits = 20
	// maxRoutes limits the result of [Surroundings.Routes].
	maxRoutes = 128
)

// Surroundings are the destinations that a host reaches without the cluster.
type Surroundings struct {
	Networks []Network
	// Servers are the host's gateways and name servers. They may be outside of all networks.
	Servers []netip.Addr
}

// Survey reads the host's surroundings.
func Survey(k *kernel.Handle) (s Surroundings, err error) {
	if s.Networks, err = List(k); err != nil {
		return s, err
	}
	routes, err := kernel.ListForeignRoutes(k)
	for _, r := range routes {
		s.Servers = append(s.Servers, r.Via)
	}
	for _, server := range upstream.HostServers() {
		s.Servers = append(s.Servers, server.Addr().Unmap())
	}
	s.Servers = slices.DeleteFunc(s.Servers, func(a netip.Addr) bool { return !a.IsGlobalUnicast() })
	slices.SortFunc(s.Servers, netip.Addr.Compare)
	s.Servers = slices.Compact(s.Servers)
	return s, err
}

// Implied returns the ranges that the host uses although no address or route shows them: its servers, and the network
// around each private /32 address.
func (s Surroundings) Implied() (list []netip.Prefix) {
	for _, a := range s.Servers {
		if !s.isOnLink(a) {
			list = append(list, netip.PrefixFrom(a, a.BitLen()))
		}
	}
	for _, n := range s.Networks {
		if a := n.Prefix.Addr(); n.Own && a.Is4() && a.IsPrivate() && !s.isOnLink(a) {
			list = append(list, netip.PrefixFrom(a, assumedBits).Masked())
		}
	}
	return list
}

// isOnLink reports whether the host has a network of more than one address that contains a.
func (s Surroundings) isOnLink(a netip.Addr) bool {
	return slices.ContainsFunc(s.Networks, func(n Network) bool { return n.Own && !n.Prefix.IsSingleIP() && n.Prefix.Contains(a) })
}

// Routes returns the ranges that automatic subnet allocation avoids besides the host's own networks, sorted. If there
// are more than 128, it merges the narrowest into wider prefixes.
func (s Surroundings) Routes() []netip.Prefix {
	list := s.Implied()
	for _, n := range s.Networks {
		if !n.Own && n.Prefix.Bits() >= WidestRoute {
			list = append(list, n.Prefix)
		}
	}
	for eighths := 8; ; eighths-- {
		for i, p := range list {
			list[i] = netip.PrefixFrom(p.Addr(), min(p.Bits(), p.Addr().BitLen()*eighths/8)).Masked()
		}
		slices.SortFunc(list, netip.Prefix.Compare)
		list = slices.Compact(list)
		if len(list) <= maxRoutes {
			return list
		}
	}
}
