// Package desiredtest provides example desired states for tests.
package desiredtest

import (
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/internal/sharded"
)

// Attachments returns an attachment to the only network of these tests.
func Attachments(addrs ...netip.Addr) []desired.Attachment {
	return []desired.Attachment{{Network: "ingress", Addrs: addrs}}
}

// Networks returns the only network of these tests, with the given subnets.
func Networks(subnets ...string) []desired.Network {
	n := desired.Network{ID: "ingress", Ingress: true}
	for _, s := range subnets {
		n.Subnets = append(n.Subnets, netip.MustParsePrefix(s))
	}
	return []desired.Network{n}
}

// Example returns the desired state of one node in a three-node cluster. The node runs one of two tasks, and publishes
// every kind of port.
func Example() *desired.Want {
	ep := func(s4, s6 string) desired.Endpoint {
		return desired.Endpoint{Addr4: netip.MustParseAddrPort(s4), Addr6: netip.MustParseAddrPort(s6)}
	}
	a, b := ep("10.88.0.10:80", "[fd88::10]:80"), ep("10.88.0.11:80", "[fd88::11]:80")
	return &desired.Want{
		Self: desired.Node{ID: "n1", Index: 1, Underlay: addr("10.77.0.101")},
		Nodes: []desired.Node{
			{
				ID: "n2", Index: 2, Underlay: addr("10.77.0.102"), Attachments: Attachments(addr("10.88.0.11"), addr("fd88::11")),
				Found: []netip.Addr{addr("10.77.0.102"), addr("fd77::102")},
			},
			{
				ID: "n300", Index: 300, Underlay: addr("10.77.0.103"), Addrs: []netip.Addr{addr("fd77::103"), addr("203.0.113.9")},
				Found: []netip.Addr{addr("10.77.0.103"), addr("fd77::103")}, // its last reported address is unverified
			},
		},
		Tasks: []desired.Task{{
			ID: "a", Attachments: Attachments(addr("10.88.0.10"), addr("fd88::10")), Ports: []desired.Listener{{Protocol: unix.IPPROTO_TCP, Port: 443}},
		}},
		Ports: []desired.Port{
			{Protocol: unix.IPPROTO_TCP, Published: 8111, Endpoints: []desired.Endpoint{b, a}},
			{Protocol: unix.IPPROTO_UDP, Published: 53, Endpoints: []desired.Endpoint{a}},
			{Protocol: unix.IPPROTO_TCP, Published: 8112},
			{Protocol: unix.IPPROTO_TCP, Published: 8113, HostMode: true},
			{Protocol: unix.IPPROTO_TCP, Published: 8114, HostMode: true, Endpoints: []desired.Endpoint{a}},
			{Protocol: unix.IPPROTO_TCP, Published: 8115, Endpoints: []desired.Endpoint{{Addr4: a.Addr4}}},
		},
		Networks: Networks("10.88.0.0/16", "10.88.4.0/24", "fd88::/64"),
		Services: Services(
			ExampleService(addr("10.88.0.10"), addr("10.88.0.11"), addr("fd88::11")),
			desired.Service{Network: "ingress", Virtual: []netip.Addr{addr("10.88.9.251"), addr("fd88::fb")}},
		),
	}
}

// ExampleService returns the first service of Example with the given endpoints.
func ExampleService(endpoints ...netip.Addr) desired.Service {
	return desired.Service{Network: "ingress", Virtual: []netip.Addr{addr("10.88.9.250"), addr("fd88::fa")}, Endpoints: endpoints}
}

// PutServices adds services, or replaces those with the same virtual addresses.
func PutServices(w *desired.Want, services ...desired.Service) {
	put := make(map[string]desired.Service)
	for _, s := range services {
		put[fmt.Sprint(s.Virtual)] = s
	}
	w.Services = w.Services.With(put)
}

// Services returns a map of the services, keyed by their VIPs.
func Services(services ...desired.Service) sharded.Map[desired.Service] {
	var w desired.Want
	PutServices(&w, services...)
	return w.Services
}

// EncryptedExample returns a desired state with two other nodes, each with a task in an encrypted network. Only one of
// these nodes has a key. If all is true, published ports are encrypted too.
func EncryptedExample(all bool) *desired.Want {
	in := func(k byte) []desired.Attachment {
		return append(Attachments(netip.AddrFrom4([4]byte{10, 88, 0, k})), desired.Attachment{Network: "vault", Addrs: []netip.Addr{
			netip.AddrFrom4([4]byte{10, 9, 0, k}), netip.AddrFrom16([16]byte{0xfd, 9, 15: k}),
		}})
	}
	w := &desired.Want{
		Self: Example().Self, EncryptedPort: 7947, Networks: Networks("10.88.0.0/16"),
		Nodes: []desired.Node{
			{ID: "n2", Index: 2, Underlay: addr("10.77.0.102"), Key: [32]byte{2}, Attachments: in(2)},
			{ID: "n3", Index: 3, Underlay: addr("10.77.0.103"), Attachments: in(3)},
		},
	}
	w.Networks[0].Encrypted = all
	w.Networks = append(w.Networks, desired.Network{
		ID: "vault", Encrypted: true, Subnets: []netip.Prefix{netip.MustParsePrefix("10.9.0.0/24"), netip.MustParsePrefix("fd09::/64")},
	})
	return w
}

// LabNetworks returns the ingress network and three user networks, one of them internal.
func LabNetworks() []desired.Network {
	return []desired.Network{
		Networks("10.88.0.0/16", "fd88::/64")[0],
		{ID: "front", Subnets: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24"), netip.MustParsePrefix("fd01::/64")}},
		{ID: "back", Subnets: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/24"), netip.MustParsePrefix("fd02::/64")}},
		{ID: "vault", Internal: true, Subnets: []netip.Prefix{netip.MustParsePrefix("10.4.0.0/24"), netip.MustParsePrefix("fd04::/64")}},
	}
}

// Addrs returns the IPv4 and IPv6 addresses with the given host number in one of the LabNetworks.
func Addrs(network string, number int) []netip.Addr {
	for _, n := range LabNetworks() {
		if n.ID == network {
			four := n.Subnets[0].Addr().As4()
			four[3] = byte(number)
			return []netip.Addr{netip.AddrFrom4(four), netip.MustParseAddr(fmt.Sprintf("%s%d", n.Subnets[1].Addr(), number))}
		}
	}
	return nil
}

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }
