package bridge

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/id"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// sandbox is the desired state of a network namespace. A change creates a new sandbox instead of modifying the old one.
type sandbox struct {
	id, netns      string
	name, hostname string // empty for a leased namespace
	upstreams      []netip.AddrPort
	endpoints      []*endpoint
	ports          []*binding
}

// newSandbox returns a container's sandbox without endpoints and ports.
func newSandbox(c *standalonepb.Container, netns string) (*sandbox, error) {
	task := c.GetSpec().GetTask()
	s := &sandbox{id: c.GetId(), netns: netns, name: c.GetName(), hostname: task.GetHostname()}
	for _, text := range task.GetDns().GetServers() {
		a, err := netip.ParseAddr(text)
		if err != nil {
			return s, errtext.Invalidf("invalid DNS server %q: use an IP address", text)
		}
		s.upstreams = append(s.upstreams, netip.AddrPortFrom(a, 53))
	}
	return s, nil
}

// isLease reports whether the namespace belongs to no container.
func (s *sandbox) isLease() bool { return s.name == "" }

func (s *sandbox) shortID() string { return id.Short(s.id) }

// in returns the endpoint in a network, or nil.
func (s *sandbox) in(networkID string) *endpoint {
	for _, e := range s.endpoints {
		if e.network.id == networkID {
			return e
		}
	}
	return nil
}

// without returns the endpoints of s in the networks to which the sandbox "other" is not connected.
func (s *sandbox) without(other *sandbox) []*endpoint {
	return slices.DeleteFunc(slices.Clone(s.endpoints), func(e *endpoint) bool { return other.in(e.network.id) != nil })
}

// bridged returns the endpoints that are in bridge networks.
func bridged(endpoints []*endpoint) []*endpoint {
	return slices.DeleteFunc(slices.Clone(endpoints), (*endpoint).isOverlay)
}

// connect sets the endpoints. An endpoint that also exists in the previous sandbox keeps its addresses and its
// interface.
func (s *sandbox) connect(requests []request, previous *sandbox, used map[netip.Addr]bool) error {
	for _, r := range requests {
		if s.in(r.network.id) != nil {
			return errtext.Invalidf("container %s is connected to network %s more than once", s.name, r.network.name)
		}
		if old := previous.in(r.network.id); old != nil {
			kept := *old
			kept.aliases, kept.links, kept.priority, kept.implicit = r.aliases, r.links, r.priority, r.implicit
			s.endpoints = append(s.endpoints, &kept)
			continue
		}
		e, err := newEndpoint(r, used)
		if err != nil {
			return err
		}
		s.endpoints = append(s.endpoints, e)
	}
	return s.nameInterfaces()
}

// nameInterfaces assigns the first free interface name to each endpoint that has none.
func (s *sandbox) nameInterfaces() error {
	taken := make(map[string]bool)
	for _, e := range s.endpoints {
		if e.iface != "" && taken[e.iface] {
			return errtext.Invalidf("container %s has more than one interface named %s", s.name, e.iface)
		}
		taken[e.iface] = true
	}
	for _, e := range s.endpoints {
		for i := 0; e.iface == ""; i++ {
			if name := "eth" + strconv.Itoa(i); !taken[name] {
				e.iface, taken[name] = name, true
			}
		}
	}
	return nil
}

// gateway returns the endpoint that carries the default route and the published ports of an address family, or nil. The
// highest gateway priority wins, and then a dual-stack network. As in Docker, the network's name breaks a tie.
func (s *sandbox) gateway(v6 bool) *endpoint {
	candidates := slices.DeleteFunc(slices.Clone(s.endpoints), func(e *endpoint) bool { return e.network.internal || e.isOverlay() || !e.addr(v6).IsValid() })
	if len(candidates) == 0 {
		return nil
	}
	return slices.MinFunc(candidates, func(a, b *endpoint) int {
		return cmp.Or(cmp.Compare(b.priority, a.priority), len(b.addrs)-len(a.addrs), strings.Compare(a.network.name, b.network.name))
	})
}

// external returns the IPv4 gateway endpoint, or else the IPv6 one. It is nil if all networks are internal.
func (s *sandbox) external() *endpoint { return cmp.Or(s.gateway(false), s.gateway(true)) }

// targets returns the IPv4 and the IPv6 address to which published ports are forwarded.
func (s *sandbox) targets() [2]netip.Addr {
	return [2]netip.Addr{s.gateway(false).addr(false), s.gateway(true).addr(true)}
}

// dnsNames returns the names of the container in an endpoint's network. A container has no names in the default network
// or on an implicit endpoint.
func (s *sandbox) dnsNames(e *endpoint) (all []string) {
	if e.network.isDefault() || e.implicit {
		return nil
	}
	for _, name := range slices.Concat([]string{s.name}, e.aliases, []string{s.shortID(), s.hostname}) {
		if name != "" && !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	return all
}

func (s *sandbox) describe() *standalonepb.Sandbox {
	d := &standalonepb.Sandbox{Netns: s.netns}
	for _, e := range s.endpoints {
		if e.implicit {
			d.Gateway = s.describeEndpoint(e)
		} else {
			d.Endpoints = append(d.Endpoints, s.describeEndpoint(e))
		}
	}
	for _, b := range s.ports {
		d.Ports = append(d.Ports, b.describe())
	}
	return d
}

func (s *sandbox) describeEndpoint(e *endpoint) *standalonepb.Endpoint {
	d := &standalonepb.Endpoint{
		Id: e.id, NetworkId: e.network.id, NetworkName: e.network.name, MacAddress: e.mac.String(), DnsNames: s.dnsNames(e), Interface: e.iface,
		ClusterNetwork: e.network.overlay,
	}
	for i, p := range e.addrs {
		d.Addresses = append(d.Addresses, p.String())
		if !e.network.internal && !e.isOverlay() {
			d.Gateways = append(d.Gateways, e.network.subnets[i].gateway.String())
		}
	}
	return d
}
