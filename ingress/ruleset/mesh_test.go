package ruleset

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

const (
	tcp = unix.IPPROTO_TCP
	udp = unix.IPPROTO_UDP

	// Verdicts for packets to a published port or service without endpoints.
	reset           = "reject 1/0"
	unreachable     = "reject 0/3" // ICMP: port unreachable
	unreachableIPv6 = "reject 0/4" // ICMPv6: port unreachable

	// Verdicts for packets that are not allowed.
	prohibited     = "reject 0/13" // ICMP: communication administratively prohibited
	prohibitedIPv6 = "reject 0/1"  // ICMPv6: the same
)

var names = Names{
	Overlay: "mu0", OverlayGroup: 7, Wireguard: "wg0", Tasks: "mt*", MarkTag: 0x1000, MarkTagMask: 0xff00ffff,
	VNI: 0x010203, EncryptedVNI: 0x010204, VXLANPort: 4789, HostAccessGroup: 9,
}

// mark7 is the mark of node 7.
const mark7 = 7<<16 | 0x1000

var families = []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyIPv6}

// node returns the tables of an example node:
//   - It publishes TCP port 80 with two endpoints, UDP port 53 with one and port 81 with none.
//   - On .1 it publishes 443 for clients in 198.51.100.0/24 with one endpoint, and 444 with none.
//   - It has the peer .2, and a task that the node itself connects to.
//   - Tasks are in 10.88.0.0/16 and fd88::/64, and in the network 10.99.0.0/24 and fd99::/64.
//   - In that network, service .250 or ::fa has two endpoints, and .251 or ::fb has none.
//   - Node 7 is .7 or ::7. It runs the tasks .9 or ::9 of both networks.
//   - Task .3 or ::3 of the network has no external access.
//   - 10.98.0.0/24 and fd98::/64 are encrypted.
func node() map[nftables.TableFamily]*Table {
	tables := make(map[nftables.TableFamily]*Table)
	for _, fam := range families {
		addr := func(ipv4, ipv6 string) netip.Addr {
			if fam == nftables.TableFamilyIPv6 {
				return netip.MustParseAddr(ipv6)
			}
			return netip.MustParseAddr(ipv4)
		}
		a, b := addr("10.88.0.1", "fd88::1"), addr("10.88.0.2", "fd88::2")
		t := New(fam).Hook(names)
		t.PutPort(tcp, 80, []netip.AddrPort{netip.AddrPortFrom(a, 8080), netip.AddrPortFrom(b, 8080)})
		t.PutPort(udp, 53, []netip.AddrPort{netip.AddrPortFrom(b, 5353)})
		t.PutPort(tcp, 81, nil)
		t.PutPort(udp, 81, nil)
		one := addr("192.0.2.1", "2001:db8::1")
		t.PutLimitedPort(tcp, 443, []netip.AddrPort{netip.AddrPortFrom(b, 8443)}, netip.PrefixFrom(one, one.BitLen()), []netip.Prefix{
			netip.PrefixFrom(addr("198.51.100.0", "2001:db8:9::"), one.BitLen()-8), netip.PrefixFrom(one, one.BitLen()),
		})
		t.PutLimitedPort(tcp, 444, nil, netip.PrefixFrom(one, one.BitLen()), []netip.Prefix{netip.PrefixFrom(one, 0)})
		t.PutPeer(net.HardwareAddr{2, 0, 0, 0, 0, 2}, addr("192.0.2.2", "2001:db8::2"))
		t.PutHairpin(addr("192.0.2.1", "2001:db8::1"), a)
		t.PutSubnet(netip.PrefixFrom(addr("10.88.0.0", "fd88::"), map[nftables.TableFamily]int{2: 16, 10: 64}[fam]))
		t.PutVirtual(addr("10.99.0.250", "fd99::fa"), []netip.Addr{addr("10.99.0.1", "fd99::1"), addr("10.99.0.2", "fd99::2")})
		t.PutVirtual(addr("10.99.0.251", "fd99::fb"), nil)
		PutVirtualPort(t, udp, netip.AddrPortFrom(addr("10.99.0.251", "fd99::fb"), 54), []netip.AddrPort{netip.AddrPortFrom(addr("10.99.0.1", "fd99::1"), 5353)}, false)
		t.PutItself(addr("10.99.0.1", "fd99::1"), addr("10.99.0.250", "fd99::fa"))
		network := netip.PrefixFrom(addr("10.99.0.0", "fd99::"), map[nftables.TableFamily]int{2: 24, 10: 64}[fam])
		t.PutTogether(network, network)
		t.PutSubnet(network)
		mac, _ := net.ParseMAC("02:00:00:00:00:07")
		t.PutOrigin(mac, mark7)
		t.PutMachine(addr("192.0.2.7", "2001:db8::7"), mark7)
		t.PutMachine(addr("192.0.2.7", "2001:db8::7"), 8<<16|0x1000) // the first entry wins
		t.PutHome(mac, addr("192.0.2.7", "2001:db8::7"))
		t.PutHome(mac, addr("10.88.0.9", "fd88::9"))
		t.PutHome(mac, addr("10.99.0.9", "fd99::9"))
		t.PutTarget(tcp, netip.AddrPortFrom(a, 8080))
		t.PutConfined(addr("10.99.0.3", "fd99::3"))
		t.PutEncrypted(netip.PrefixFrom(addr("10.98.0.0", "fd98::"), map[nftables.TableFamily]int{2: 24, 10: 64}[fam]))
		guarded, always, once := addr("10.99.0.2", "fd99::2"), addr("10.99.0.7", "fd99::7"), addr("10.99.0.9", "fd99::9")
		t.PutGuarded(guarded)
		t.PutCaller(guarded, netip.PrefixFrom(always, always.BitLen()), 0, 0)
		t.PutCaller(guarded, netip.PrefixFrom(once, once.BitLen()), tcp, 6379)
		tables[fam] = t
	}
	return tables
}

// Checks each chain's verdict for one packet; "" means that the packet continues.
func TestPackets(t *testing.T) {
	const (
		client  = "198.51.100.9:4000"
		client6 = "[2001:db8:9::9]:4000"
	)
	tests := map[string]struct {
		chain string
		p     packet
		want  string
	}{
		// Published ports.
		"to a published port":                            {"publish", packet{from: client, to: "192.0.2.1:80", proto: tcp, local: true}, "to 10.88.0.1:8080"},
		"to a published port, IPv6":                      {"publish", packet{from: client6, to: "[2001:db8::1]:80", proto: tcp, local: true}, "to [fd88::1]:8080"},
		"to a published port, wrong protocol":            {"publish", packet{from: client, to: "192.0.2.1:80", proto: udp, local: true}, ""},
		"to a published udp port":                        {"publish", packet{from: client, to: "192.0.2.1:53", proto: udp, local: true}, "to 10.88.0.2:5353"},
		"to a port that is not published":                {"publish", packet{from: client, to: "192.0.2.1:22", proto: tcp, local: true}, ""},
		"forwarded to the same port on another host":     {"publish", packet{from: client, to: "203.0.113.1:80", proto: tcp}, ""},
		"from the node itself":                           {"publish_local", packet{from: "192.0.2.1:4000", to: "192.0.2.1:80", proto: tcp, local: true}, "to 10.88.0.1:8080"},
		"from the node to 127.0.0.1":                     {"publish_local", packet{from: "127.0.0.1:4000", to: "127.0.0.1:80", proto: tcp, local: true}, "to 10.88.0.1:8080"},
		"from the node to ::1, which would hang":         {"publish_local", packet{from: "[::1]:4000", to: "[::1]:80", proto: tcp, local: true}, ""},
		"from the node to its own IPv6 address":          {"publish_local", packet{from: "[2001:db8::1]:4000", to: "[2001:db8::1]:80", proto: tcp, local: true}, "to [fd88::1]:8080"},
		"from the node to the same port on another host": {"publish_local", packet{from: "192.0.2.1:4000", to: "203.0.113.1:80", proto: tcp}, ""},

		// Ports with restricted access.
		"to a limited port":                           {"publish", packet{from: client, to: "192.0.2.1:443", proto: tcp, local: true}, "to 10.88.0.2:8443"},
		"to a limited port, IPv6":                     {"publish", packet{from: client6, to: "[2001:db8::1]:443", proto: tcp, local: true}, "to [fd88::2]:8443"},
		"to a limited port from the node itself":      {"publish_local", packet{from: "192.0.2.1:4000", to: "192.0.2.1:443", proto: tcp, local: true}, "to 10.88.0.2:8443"},
		"to a limited port, denied client":            {"publish", packet{from: "203.0.113.4:4000", to: "192.0.2.1:443", proto: tcp, local: true, flags: 2}, prohibited},
		"to a limited port, denied client, IPv6":      {"publish", packet{from: "[2001:db8:1::4]:4000", to: "[2001:db8::1]:443", proto: tcp, local: true, flags: 2}, prohibitedIPv6},
		"to a limited port on another address":        {"publish", packet{from: "203.0.113.4:4000", to: "192.0.2.9:443", proto: tcp, local: true}, ""},
		"to a limited port on another address, input": {"input", packet{in: "eth0", from: client, to: "192.0.2.9:443", proto: tcp, state: ctNew}, ""},
		"to a limited port, racing with a change":     {"input", packet{in: "eth0", from: client, to: "192.0.2.1:443", proto: tcp, state: ctNew}, "drop"},
		"late, to a limited port":                     {"input", packet{in: "eth0", from: client, to: "192.0.2.1:443", proto: tcp, state: ctInvalid, flags: 0x10}, "drop"},
		"to a limited port without endpoints":         {"publish", packet{from: client, to: "192.0.2.1:444", proto: tcp, local: true}, reset},
		"to an empty limited port on another address": {"publish", packet{from: client, to: "192.0.2.9:444", proto: tcp, local: true}, ""},
		"to a limited port, wrong protocol":           {"publish", packet{from: client, to: "192.0.2.1:443", proto: udp, local: true}, ""},

		// Service VIPs.
		"to a service":                           {"publish", packet{in: "mt12", from: "10.99.0.7:4000", to: "10.99.0.250:6379", proto: tcp}, "to 10.99.0.1"},
		"to a service, IPv6":                     {"publish", packet{in: "mt12", from: "[fd99::7]:4000", to: "[fd99::fa]:53", proto: udp}, "to fd99::1"},
		"ping to a service":                      {"publish", packet{in: "mt12", from: "10.99.0.7:0", to: "10.99.0.250:0", proto: 1}, "to 10.99.0.1"},
		"to a service of another network":        {"publish", packet{in: "mt12", from: "10.88.0.1:4000", to: "10.99.0.250:6379", proto: tcp}, prohibited},
		"to a service of another network, IPv6":  {"publish", packet{in: "mt12", from: "[fd88::1]:4000", to: "[fd99::fa]:6379", proto: tcp}, prohibitedIPv6},
		"to a service, from outside":             {"publish", packet{in: "eth0", from: "10.99.0.7:4000", to: "10.99.0.250:6379", proto: tcp}, ""},
		"to a service, from a stale node":        {"publish", packet{in: "mu0", mac: "02:00:00:00:00:07", from: "10.99.0.7:4000", to: "10.99.0.250:6379", proto: tcp}, "to 10.99.0.1"},
		"to an empty service":                    {"publish", packet{in: "mt12", from: "10.99.0.7:4000", to: "10.99.0.251:6379", proto: tcp}, reset},
		"to an empty service, udp":               {"publish", packet{in: "mt12", from: "10.99.0.7:4000", to: "10.99.0.251:53", proto: udp}, unreachable},
		"to an empty service, IPv6":              {"publish", packet{in: "mt12", from: "[fd99::7]:4000", to: "[fd99::fb]:6379", proto: tcp}, reset},
		"to an empty service, udp, IPv6":         {"publish", packet{in: "mt12", from: "[fd99::7]:4000", to: "[fd99::fb]:53", proto: udp}, unreachableIPv6},
		"to an empty service of another network": {"publish", packet{in: "mt12", from: "10.88.0.1:4000", to: "10.99.0.251:6379", proto: tcp}, prohibited},
		"to a task, in its network":              {"publish", packet{in: "mt12", from: "10.99.0.7:4000", to: "10.99.0.1:6379", proto: tcp}, ""},

		// Published without an endpoint.
		"to an empty port":                             {"input", packet{from: client, to: "192.0.2.1:81", proto: tcp, state: ctNew}, reset},
		"to an empty udp port":                         {"input", packet{from: client, to: "192.0.2.1:81", proto: udp, state: ctNew}, unreachable},
		"to an empty port, IPv6":                       {"input", packet{from: client6, to: "[2001:db8::1]:81", proto: tcp, state: ctNew}, reset},
		"to an empty udp port, IPv6":                   {"input", packet{from: client6, to: "[2001:db8::1]:81", proto: udp, state: ctNew}, unreachableIPv6},
		"to an empty port, established":                {"input", packet{from: client, to: "192.0.2.1:81", proto: tcp, state: ctEstablished}, ""},
		"to a host service":                            {"input", packet{from: client, to: "192.0.2.1:22", proto: tcp, state: ctNew}, ""},
		"untranslated, to a port with endpoints":       {"input", packet{from: client, to: "192.0.2.1:80", proto: tcp, state: ctNew}, "drop"},
		"untranslated, to a port with endpoints, IPv6": {"input", packet{from: client6, to: "[2001:db8::1]:80", proto: tcp, state: ctNew}, "drop"},
		"untranslated, from ::1":                       {"input", packet{from: "[::1]:4000", to: "[::1]:80", proto: tcp, state: ctNew}, ""},
		"host connection that predates the endpoints":  {"input", packet{from: client, to: "192.0.2.1:80", proto: tcp, state: ctEstablished}, ""},
		"to an empty port, wrong protocol":             {"input", packet{from: client, to: "192.0.2.1:81", proto: 132, state: ctNew}, ""},

		// Frames of the overlay.
		"frame from a peer":                          {"input", packet{mac: "02:00:00:00:00:02", from: "192.0.2.2:5000", to: "192.0.2.1:4789", proto: udp, vni: names.VNI}, ""},
		"frame from a peer with another node's MAC":  {"input", packet{mac: "02:00:00:00:00:07", from: "192.0.2.2:5000", to: "192.0.2.1:4789", proto: udp, vni: names.VNI}, "drop"},
		"frame from an unknown host":                 {"input", packet{from: client, to: "192.0.2.1:4789", proto: udp, vni: names.VNI}, "drop"},
		"frame from an unknown host, IPv6":           {"input", packet{from: client6, to: "[2001:db8::1]:4789", proto: udp, vni: names.VNI}, "drop"},
		"frame from a peer, IPv6":                    {"input", packet{mac: "02:00:00:00:00:02", from: "[2001:db8::2]:5000", to: "[2001:db8::1]:4789", proto: udp, vni: names.VNI}, ""},
		"frame from an unknown host, other VNI":      {"input", packet{from: client, to: "192.0.2.1:4789", proto: udp, vni: 9}, ""},
		"frame from an unknown host, other port":     {"input", packet{from: client, to: "192.0.2.1:8472", proto: udp, vni: names.VNI}, ""},
		"tcp from an unknown host to the VXLAN port": {"input", packet{from: client, to: "192.0.2.1:4789", proto: tcp, vni: names.VNI}, ""},

		"peer's frame is untracked":                  {"guard", packet{in: "eth0", from: "192.0.2.2:5000", to: "192.0.2.1:4789", proto: udp, local: true}, "untracked"},
		"peer's frame is untracked, IPv6":            {"guard", packet{in: "eth0", from: "[2001:db8::2]:5000", to: "[2001:db8::1]:4789", proto: udp, local: true}, "untracked"},
		"unknown host's frame is tracked":            {"guard", packet{in: "eth0", from: client, to: "192.0.2.1:4789", proto: udp, local: true}, ""},
		"forwarded frame is tracked":                 {"guard", packet{in: "eth0", from: "192.0.2.2:5000", to: "203.0.113.1:4789", proto: udp}, ""},
		"peer's datagram to another port is tracked": {"guard", packet{in: "eth0", from: "192.0.2.2:5000", to: "192.0.2.1:53", proto: udp, local: true}, ""},
		"frame to a peer":                            {"untracked", packet{out: "eth0", from: "192.0.2.1:5000", to: "192.0.2.2:4789", proto: udp}, "untracked"},
		"frame to a peer, IPv6":                      {"untracked", packet{out: "eth0", from: "[2001:db8::1]:5000", to: "[2001:db8::2]:4789", proto: udp}, "untracked"},
		"frame to an unknown host":                   {"untracked", packet{out: "eth0", from: "192.0.2.1:5000", to: "203.0.113.1:4789", proto: udp}, ""},
		"to a peer's other port":                     {"untracked", packet{out: "eth0", from: "192.0.2.1:5000", to: "192.0.2.2:53", proto: udp}, ""},

		"frame from a task":                 {"forward", packet{in: "mt12", out: "eth0", from: "10.88.0.1:4000", to: "192.0.2.2:4789", proto: udp, state: ctNew}, "drop"},
		"frame from a task, established":    {"forward", packet{in: "mt12", out: "eth0", from: "10.88.0.1:4000", to: "192.0.2.2:4789", proto: udp, state: ctEstablished}, "drop"},
		"frame from a task, IPv6":           {"forward", packet{in: "mt12", out: "eth0", from: "[fd88::1]:4000", to: "[2001:db8::2]:4789", proto: udp, state: ctNew}, "drop"},
		"tcp from a task to the VXLAN port": {"forward", packet{in: "mt12", out: "eth0", from: "10.88.0.1:4000", to: "192.0.2.2:4789", proto: tcp, state: ctNew}, "accept"},

		// Late segments, which the kernel no longer translates.
		"late, from a local task":                {"forward", packet{in: "mt12", out: "eth0", from: "10.88.0.1:80", to: client, proto: tcp, state: ctInvalid}, "drop"},
		"late, from a local task, IPv6":          {"forward", packet{in: "mt12", out: "eth0", from: "[fd88::1]:80", to: client6, proto: tcp, state: ctInvalid}, "drop"},
		"late, from another node":                {"forward", packet{in: "mu0", out: "eth0", from: "10.88.9.1:80", to: client, proto: tcp, state: ctInvalid}, "drop"},
		"late, from a task to the node":          {"input", packet{in: "mt12", from: "10.88.0.1:80", to: "192.0.2.1:4000", proto: tcp, state: ctInvalid}, "drop"},
		"late, from another node's task":         {"input", packet{in: "mu0", from: "10.88.9.1:80", to: "192.0.2.1:4000", proto: tcp, state: ctInvalid}, "drop"},
		"late, from a client":                    {"input", packet{in: "eth0", from: client, to: "192.0.2.1:80", proto: tcp, state: ctInvalid, flags: 0x18}, "drop"},
		"late, from a client, IPv6":              {"input", packet{in: "eth0", from: client6, to: "[2001:db8::1]:80", proto: tcp, state: ctInvalid, flags: 0x10}, "drop"},
		"FIN of an untracked connection":         {"input", packet{in: "eth0", from: client, to: "192.0.2.1:80", proto: tcp, state: ctInvalid, flags: 0x11}, ""},
		"late, to a host service":                {"input", packet{in: "eth0", from: client, to: "192.0.2.1:22", proto: tcp, state: ctInvalid, flags: 0x10}, ""},
		"late, to a port without an endpoint":    {"input", packet{in: "eth0", from: client, to: "192.0.2.1:81", proto: tcp, state: ctInvalid, flags: 0x10}, ""},
		"late, third-party traffic":              {"forward", packet{in: "eth0", out: "docker0", from: client, to: "172.17.0.2:80", proto: tcp, state: ctInvalid}, ""},
		"ICMP error for an untracked connection": {"forward", packet{in: "mu0", out: "mt12", from: client, to: "10.88.0.1:0", proto: 1, state: ctInvalid}, "drop"},

		// Spoofed source addresses from a task.
		"task spoofs another task":       {"guard", packet{in: "mt12", from: "10.88.0.9:4000", to: client, proto: udp, forged: true}, "drop"},
		"task spoofs another task, IPv6": {"guard", packet{in: "mt12", from: "[fd88::9]:4000", to: client6, proto: udp, forged: true}, "drop"},
		"client via the overlay":         {"guard", packet{in: "mu0", mac: "02:00:00:00:00:07", from: client, to: "10.88.0.1:80", proto: udp, forged: true}, ""},

		// Loopback addresses, which route_localnet opens on the devices of tasks and peers.
		"from a task to 127.0.0.1":            {"guard", packet{in: "mt12", from: "10.88.0.1:4000", to: "127.0.0.1:2377", proto: tcp}, "drop"},
		"from a task to 127.8.8.8":            {"guard", packet{in: "mt12", from: "10.88.0.1:4000", to: "127.8.8.8:2377", proto: tcp}, "drop"},
		"from the overlay to 127.0.0.1":       {"guard", packet{in: "mu0", from: "10.88.9.1:4000", to: "127.0.0.1:2377", proto: tcp}, "drop"},
		"from a task, as 127.0.0.1":           {"guard", packet{in: "mt12", from: "127.0.0.1:4000", to: "192.0.2.1:2377", proto: tcp}, "drop"},
		"from the overlay, as 127.0.0.1":      {"guard", packet{in: "mu0", from: "127.0.0.1:4000", to: "192.0.2.1:2377", proto: tcp}, "drop"},
		"from the node to itself":             {"guard", packet{in: "lo", from: "127.0.0.1:4000", to: "127.0.0.1:2377", proto: tcp}, ""},
		"from a task to its node":             {"guard", packet{in: "mt12", from: "10.88.0.1:4000", to: "192.0.2.1:2377", proto: tcp}, ""},
		"from a device with a similar name":   {"guard", packet{in: "mu0.1", from: "127.0.0.1:4000", to: "127.0.0.1:2377", proto: tcp}, ""},
		"from a task to 128.0.0.1":            {"guard", packet{in: "mt12", from: "10.88.0.1:4000", to: "128.0.0.1:80", proto: tcp}, ""},
		"from a task to ::1, in IPv6":         {"forward", packet{in: "mt12", out: "eth0", from: "[fd88::1]:4000", to: "[::1]:80", proto: tcp, state: ctNew}, "accept"}, // the kernel itself drops it
		"third-party traffic":                 {"forward", packet{in: "eth0", out: "docker0", from: client, to: "172.17.0.2:80", proto: tcp, state: ctNew}, ""},
		"inbound, published":                  {"forward", packet{in: "eth0", out: "mt12", from: client, to: "10.88.0.1:8080", proto: tcp, state: ctNew, status: ctDNAT}, "accept"},
		"inbound, published, remote task":     {"forward", packet{in: "eth0", out: "mu0", from: client, to: "10.88.9.1:8080", proto: tcp, state: ctNew, status: ctDNAT}, "accept"},
		"inbound, not published":              {"forward", packet{in: "eth0", out: "mt12", from: client, to: "10.88.0.1:8080", proto: tcp, state: ctNew}, "drop"},
		"inbound, not published, IPv6":        {"forward", packet{in: "eth0", out: "mt12", from: client6, to: "[fd88::1]:8080", proto: tcp, state: ctNew}, "drop"},
		"inbound, not published, remote task": {"forward", packet{in: "eth0", out: "mu0", from: client, to: "10.88.9.1:8080", proto: tcp, state: ctNew}, "drop"},
		"inbound reply to a task":             {"forward", packet{in: "eth0", out: "mt12", from: client, to: "10.88.0.1:4000", proto: tcp, state: ctEstablished}, "accept"},
		"inbound related ICMP error":          {"forward", packet{in: "eth0", out: "mt12", from: client, to: "10.88.0.1:4000", proto: 1, state: ctRelated}, "accept"},
		"from a task to outside":              {"forward", packet{in: "mt12", out: "eth0", from: "10.88.0.1:4000", to: client, proto: tcp, state: ctNew}, "accept"},
		"from another node to a task":         {"forward", packet{in: "mu0", out: "mt12", from: client, to: "10.88.0.1:8080", proto: tcp, state: ctNew}, "accept"},

		// Source NAT.
		"client to a local task":                     {"outbound", packet{out: "mt12", from: client, to: "10.88.0.2:8080"}, ""},
		"client to a remote task":                    {"outbound", packet{out: "mu0", from: client, to: "10.88.9.1:8080"}, ""},
		"localhost to a local task":                  {"outbound", packet{out: "mt12", from: "127.0.0.1:4000", to: "10.88.0.1:8080"}, "masquerade"},
		"localhost to a remote task":                 {"outbound", packet{out: "mu0", from: "127.0.0.1:4000", to: "10.88.9.1:8080"}, "masquerade"},
		"node to its hairpin task":                   {"outbound", packet{out: "mt12", from: "192.0.2.1:4000", to: "10.88.0.1:8080"}, "masquerade"},
		"node to its hairpin task, IPv6":             {"outbound", packet{out: "mt12", from: "[2001:db8::1]:4000", to: "[fd88::1]:8080"}, "masquerade"},
		"node to another local task":                 {"outbound", packet{out: "mt12", from: "192.0.2.1:4000", to: "10.88.0.2:8080"}, ""},
		"task to itself via its VIP":                 {"outbound", packet{out: "mt12", from: "10.99.0.1:4000", to: "10.99.0.1:80"}, "as 10.99.0.250"},
		"task to itself via its VIP, IPv6":           {"outbound", packet{out: "mt12", from: "[fd99::1]:4000", to: "[fd99::1]:80"}, "as fd99::fa"},
		"task to another task of its service":        {"outbound", packet{out: "mt13", from: "10.99.0.1:4000", to: "10.99.0.2:80"}, ""},
		"task to an external host":                   {"outbound", packet{out: "eth0", from: "10.88.0.1:4000", to: client}, "masquerade"},
		"task to an external host, IPv6":             {"outbound", packet{out: "eth0", from: "[fd88::1]:4000", to: client6}, "masquerade"},
		"the last address of the subnet":             {"outbound", packet{out: "eth0", from: "10.88.255.255:4000", to: client}, "masquerade"},
		"the first address after the subnet":         {"outbound", packet{out: "eth0", from: "10.89.0.0:4000", to: client}, ""},
		"task to a remote task":                      {"outbound", packet{out: "mu0", from: "10.88.0.1:4000", to: "10.88.9.1:80"}, ""},
		"remote task, forwarded to another node":     {"outbound", packet{out: "mu0", from: "10.88.0.9:4000", to: "10.88.9.1:80", status: ctDNAT, ctMark: mark7}, "masquerade"},
		"client via another node, forwarded again":   {"outbound", packet{out: "mu0", from: client, to: "10.88.9.1:80", status: ctDNAT, ctMark: mark7}, ""},
		"task to another node's host address":        {"outbound", packet{out: "mu0", from: "10.88.0.1:4000", to: "192.0.2.7:80", ctMark: mark7}, ""},
		"task to a remote task via a published port": {"outbound", packet{out: "mu0", from: "10.88.0.1:4000", to: "10.88.9.1:80", status: ctDNAT}, ""},
		"task to a local task":                       {"outbound", packet{out: "mt13", from: "10.88.0.1:4000", to: "10.88.0.2:80"}, ""},
		"node to an external host":                   {"outbound", packet{out: "eth0", from: "192.0.2.1:4000", to: client}, ""},
		"unrelated forwarded traffic":                {"outbound", packet{out: "eth0", from: "203.0.113.4:4000", to: client}, ""},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			got, _ := newEvaluator(t, node()[tt.p.family()]).send(tt.chain, tt.p)
			if got != tt.want {
				t.Errorf("%s: %q, want %q", tt.chain, got, tt.want)
			}
		})
	}
}

func TestConnectionsAreSpreadEvenly(t *testing.T) {
	for _, fam := range families {
		client, to := "198.51.100.9:4000", "192.0.2.1:80"
		if fam == nftables.TableFamilyIPv6 {
			client, to = "[2001:db8:9::9]:4000", "[2001:db8::1]:80"
		}
		for _, endpoints := range []int{1, 2, 3, 7} {
			table := New(fam).Hook(names)
			table.PutPort(tcp, 80, taskAddrs(fam, endpoints))
			m, got := newEvaluator(t, table), make(map[string]int)
			for range 4 * endpoints {
				dest, _ := m.send("publish", packet{from: client, to: to, proto: tcp, local: true})
				got[dest]++
			}
			for _, e := range taskAddrs(fam, endpoints) {
				if n := got["to "+e.String()]; n != 4 {
					t.Errorf("%d endpoints: %s got %d of %d connections", endpoints, e, n, 4*endpoints)
				}
			}
		}
	}
}

// A service's connections are balanced like those to a published port. Services that are called alternately have
// separate round-robin counters.
func TestServicesAreSpreadEvenly(t *testing.T) {
	table := node()[nftables.TableFamilyIPv4]
	table.PutVirtual(netip.MustParseAddr("10.99.0.249"), []netip.Addr{netip.MustParseAddr("10.99.0.1"), netip.MustParseAddr("10.99.0.2")})
	m, got := newEvaluator(t, table), make(map[string]int)
	for range 4 {
		for _, to := range []string{"10.99.0.249:1", "10.99.0.250:1"} {
			dest, _ := m.send("publish", packet{in: "mt12", from: "10.99.0.7:4000", to: to, proto: tcp})
			got[to+" "+dest]++
		}
	}
	for turn, n := range got {
		if n != 2 || len(got) != 4 {
			t.Errorf("%s: %d of 4 connections", turn, n)
		}
	}
}

// A packet that races with a change may reach a new balancer before the balancer's rules are visible. The packet may
// also reach a balancer whose slots have changed.
func TestVIPPacketRacingWithChangeIsDropped(t *testing.T) {
	for name, overtake := range map[string]func(*Table){
		"balancer without rules": func(t *Table) { t.Chains["v1_58"].Rules = nil },
		"no such slot":           func(t *Table) { clear(t.Sets[VirtualEndpoints].Elements) },
	} {
		table := node()[nftables.TableFamilyIPv4]
		overtake(table)
		got, _ := newEvaluator(t, table).send("publish", packet{in: "mt12", from: "10.99.0.7:4000", to: "10.99.0.250:1", proto: tcp})
		if got != "drop" {
			t.Errorf("%s: %q, want it dropped", name, got)
		}
	}
}

// taskAddrs returns n endpoints.
func taskAddrs(fam nftables.TableFamily, n int) (list []netip.AddrPort) {
	a := netip.MustParseAddr("10.88.0.0")
	if fam == nftables.TableFamilyIPv6 {
		a = netip.MustParseAddr("fd88::")
	}
	for range n {
		a = a.Next()
		list = append(list, netip.AddrPortFrom(a, 8080))
	}
	return list
}

// Ports that are called alternately have separate round-robin counters. Otherwise each would reach
// only every second endpoint.
func TestAdjacentPortsHaveSeparateCounters(t *testing.T) {
	table := New(nftables.TableFamilyIPv4).Hook(names)
	for port := uint16(80); port < 80+shards; port++ {
		table.PutPort(tcp, port, taskAddrs(table.Family, 2))
	}
	m := newEvaluator(t, table)
	for range 2 {
		seen := make(map[string]bool)
		for port := 80; port < 80+shards; port++ {
			dest, _ := m.send("publish", packet{from: "198.51.100.9:4000", to: fmt.Sprint("192.0.2.1:", port), proto: tcp, local: true})
			seen[dest] = true
		}
		if len(seen) != 1 {
			t.Errorf("in one round the ports went to %v, want a separate round-robin counter per port", seen)
		}
	}
}

// If an endpoint is removed while a client's first packet is in flight, the client retransmits the packet.
func TestPacketToRemovedSlotIsDropped(t *testing.T) {
	table := node()[nftables.TableFamilyIPv4]
	clear(table.Sets[Endpoints].Elements)
	got, _ := newEvaluator(t, table).send("publish", packet{from: "198.51.100.9:4000", to: "192.0.2.1:80", proto: tcp, local: true})
	if got != "drop" {
		t.Errorf("%q, want it dropped", got)
	}
}

func TestReplyReturnsViaIngressNode(t *testing.T) {
	for _, fam := range families {
		client, task := "198.51.100.9:4000", "10.88.0.1:8080"
		if fam == nftables.TableFamilyIPv6 {
			client, task = "[2001:db8:9::9]:4000", "[fd88::1]:8080"
		}
		m := newEvaluator(t, node()[fam])
		in := packet{in: "mu0", mac: "02:00:00:00:00:07", from: client, to: task, proto: tcp, state: ctNew}
		_, noted := m.send("remember", in)
		if noted.ctMark != mark7 || noted.mark != 0 {
			t.Errorf("a connection via node 7 is marked %#x, its packet %#x", noted.ctMark, noted.mark)
		}
		out := packet{in: "mt12", from: task, to: client, proto: tcp, state: ctEstablished, reply: true, ctMark: noted.ctMark}
		if _, reply := m.send("steer", out); reply.mark != mark7 {
			t.Errorf("the reply is marked %#x", reply.mark)
		}
		routed := packet{out: "mu0", from: task, to: client, mark: mark7}
		if _, outer := m.send("forget", routed); outer.mark != 0 {
			t.Errorf("the mark after routing is %#x, want 0", outer.mark)
		}
	}
}

func TestTaskReachesAnotherNodeViaTunnel(t *testing.T) {
	for _, fam := range families {
		m := newEvaluator(t, node()[fam])
		call := packet{in: "mt12", from: inFamily(fam, "10.88.0.1"), to: inFamily(fam, "192.0.2.7:22"), proto: tcp, state: ctNew}
		_, noted := m.send("remember", call)
		_, first := m.send("steer", noted)
		if first.mark != mark7 || first.ctMark != mark7 {
			t.Errorf("the first packet to node 7 is marked %#x, the connection %#x", first.mark, first.ctMark)
		}
		call.state, call.ctMark = ctEstablished, first.ctMark
		if _, next := m.send("steer", call); next.mark != mark7 {
			t.Errorf("the next packet is marked %#x", next.mark)
		}
	}
}

func TestOtherPacketsKeepTheirMarks(t *testing.T) {
	const client, task = "198.51.100.9:4000", "10.88.0.1:8080"
	tests := map[string]struct {
		chain string
		p     packet
	}{
		"from an unknown node":                             {"remember", packet{in: "mu0", mac: "02:00:00:00:00:08", from: client, to: task, state: ctNew}},
		"not from the overlay":                             {"remember", packet{in: "eth0", mac: "02:00:00:00:00:07", from: client, to: task, state: ctNew}},
		"not the first packet":                             {"remember", packet{in: "mu0", mac: "02:00:00:00:00:07", from: client, to: task, state: ctEstablished}},
		"a reply to a local client":                        {"steer", packet{in: "mt12", from: task, to: client, state: ctEstablished, reply: true}},
		"a task's own connection":                          {"remember", packet{in: "mt12", from: task, to: client, state: ctNew}},
		"to an address that this node shares with another": {"remember", packet{in: "mt12", from: task, to: "192.0.2.7:80", local: true, state: ctNew}},
		"from a client to another node":                    {"remember", packet{in: "eth0", from: client, to: "192.0.2.7:80", state: ctNew}},
		"third-party mark":                                 {"steer", packet{in: "mt12", from: task, to: client, state: ctEstablished, reply: true, ctMark: 0x1f}},
		"Tailscale mark with node 7's bits":                {"steer", packet{in: "mt12", from: task, to: client, state: ctEstablished, reply: true, ctMark: 7 << 16}},
		"third-party mark, from the overlay":               {"steer", packet{in: "mu0", from: client, to: task, mark: 7 << 16}},
		"third-party mark, into the overlay":               {"forget", packet{out: "mu0", from: task, to: client, mark: 7 << 16}},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if _, p := newEvaluator(t, node()[nftables.TableFamilyIPv4]).send(tt.chain, tt.p); p.mark != tt.p.mark || p.ctMark != tt.p.ctMark {
				t.Errorf("marks are %#x and %#x, want the original %#x and %#x", p.mark, p.ctMark, tt.p.mark, tt.p.ctMark)
			}
		})
	}
	p := packet{out: "eth0", from: task, to: client, mark: mark7}
	if _, got := newEvaluator(t, node()[nftables.TableFamilyIPv4]).send("forget", p); got.mark != p.mark {
		t.Error("a packet that does not go into the overlay has lost its mark")
	}
}
