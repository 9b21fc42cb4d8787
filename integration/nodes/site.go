package nodes

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
)

// NAT is the address translation of a site's router. It applies to IPv4, and leaves the node without IPv6.
type NAT int

const (
	// OneToOne translates the public address in both directions, as EC2 does. It has no hairpinning.
	OneToOne NAT = iota + 1
	// Masquerade allows only outgoing connections and changes their ports, as a home router does.
	Masquerade
)

// Site puts a router between a node and the switch. The node's Addr and Addr6 remain its public addresses.
type Site struct {
	NAT NAT
	// Private is the node's own address behind NAT, such as 10.0.0.5/24. The router has the network's first address.
	Private string
	// MTU is the largest packet that the router forwards; the interfaces keep 1500. The router fragments
	// a larger packet, or reports it with ICMP.
	MTU int
	// IPv6Only leaves the node without IPv4. It excludes NAT.
	IPv6Only bool
}

// The addresses of the router of node i end in routerHost + i, and after RenumberRouter in renumberedHost + i.
const routerHost, renumberedHost, gatewayHost = 200, 225, 254

// RouterOf returns the router of a node's site. Its interfaces are eth0, to the switch, and lan.
func RouterOf(n *Node) *Namespace { return &Namespace{Name: n.Namespace.Name + "r"} }

// RenumberRouter gives a masquerading router another public address. The router loses its connections.
func RenumberRouter(n *Node) {
	n.rack.t.Helper()
	in := "-n " + RouterOf(n).Name
	n.Addr = n.rack.addr(renumberedHost + n.number)
	if err := n.port.wire.ip(in+" -4 addr flush dev "+uplink, fmt.Sprintf("%s addr add %s dev %s", in, prefix(n.Addr), uplink)); err != nil {
		n.rack.t.Fatalf("renumber the router of %s: %v", n.Name, err)
	}
}

// connect creates the node's namespace and its path to the switch.
func (n *Node) connect() error {
	site, routed := n.rack.config.Sites[n.number]
	if !routed {
		return n.rack.connect(n.port, n.Namespace, n.Addr, n.Addr6)
	}
	router, outside := RouterOf(n), n.rack.addr(routerHost+n.number)
	if site.NAT != 0 {
		outside = n.Addr
	}
	if err := n.rack.connect(n.port, *router, outside, n.rack.addr6(routerHost+n.number)); err != nil {
		return err
	}
	// The router reboots with its node. It keeps its MAC address, which its neighbors have cached.
	script := fmt.Sprintf("ip link set eth0 address 02:00:00:00:01:%02x\n", n.number)
	script += strings.NewReplacer("NODE", n.Namespace.Name, "MTU", site.routeMTU()).Replace(site.script(n, outside))
	_, err := router.Output(context.Background(), "sh", "-ec", script)
	return err
}

func (s Site) routeMTU() string {
	if s.MTU == 0 {
		return ""
	}
	return fmt.Sprintf("mtu lock %d", s.MTU)
}

// script returns the shell commands with which the router creates the site.
func (s Site) script(n *Node, outside netip.Addr) string {
	script := `ip netns add NODE
		ip link add lan up type veth peer name eth0 netns NODE
		ip -n NODE link set lo up
		ip -n NODE link set eth0 up
		cd /proc/sys/net
		echo 1 | tee ipv4/ip_forward ipv6/conf/all/forwarding ipv6/conf/all/proxy_ndp ipv6/conf/eth0/proxy_ndp
		echo 0 | tee ipv4/neigh/eth0/proxy_delay ipv6/neigh/eth0/proxy_delay
	`
	if s.NAT != 0 {
		private := netip.MustParsePrefix(s.Private)
		return script + routeScript(private, private.Masked().Addr().Next(), n.Addr) + s.natScript(private.Addr(), n.Addr)
	}
	if !s.IPv6Only {
		script += routeScript(netip.PrefixFrom(n.Addr, 32), outside, n.Addr)
	}
	return script + routeScript(netip.PrefixFrom(n.Addr6, 128), netip.MustParseAddr("fe80::fe"), n.Addr6)
}

// routeScript gives the node an address, and routes between the node and the network of its public address.
func routeScript(own netip.Prefix, gateway, public netip.Addr) string {
	script := fmt.Sprintf(`ip addr add %[3]s dev lan nodad
		ip -n NODE addr add %[1]s dev eth0 nodad
		ip -n NODE route add default via %[3]s dev eth0 onlink
		ip route add %[2]s dev lan MTU
		ip route del %[4]s
		ip route add %[4]s dev eth0 MTU
	`, own, own.Addr(), gateway, prefix(public).Masked())
	if own.Addr() == public {
		script += fmt.Sprintf("ip neigh add proxy %s dev eth0\n", public)
	}
	return script
}

func (s Site) natScript(private, public netip.Addr) string {
	inbound, outbound := "", "masquerade random"
	if s.NAT == OneToOne {
		inbound, outbound = fmt.Sprintf("iifname eth0 dnat to %s;", private), fmt.Sprintf("snat to %s", public)
	}
	return fmt.Sprintf(`nft 'table ip site {
		chain inbound { type nat hook prerouting priority dstnat; %s }
		chain outbound { type nat hook postrouting priority srcnat; oifname eth0 %s; }
		chain input { type filter hook input priority filter; policy drop; }
	}'`, inbound, outbound)
}

// connect creates a host on the switch. In a public rack, the host's default gateway silently drops every packet.
func (r *Rack) connect(p port, ns Namespace, addr, addr6 netip.Addr) error {
	if err := p.connect(ns, prefix(addr), prefix(addr6)); err != nil || !r.config.Public {
		return err
	}
	return r.wire.ip(
		fmt.Sprintf("-n %s neigh add %s lladdr 02:00:00:00:00:fe dev %s", ns.Name, r.addr(gatewayHost), uplink),
		fmt.Sprintf("-n %s route add default via %s", ns.Name, r.addr(gatewayHost)))
}
