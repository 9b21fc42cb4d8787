package plan

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/internal/host/sysctl"
)

// Overlay is one of the node's VXLAN devices. The first device carries the traffic of published ports and unencrypted
// networks to other nodes. The second carries encrypted networks, whose frames travel inside WireGuard. If published
// ports are encrypted, then all traffic is encrypted, and only the first device exists.
type Overlay struct {
	Name      string
	vni       int
	encrypted bool
	mtu       int // in bytes
	IPv6      bool
}

// overlays returns the devices that the node needs, starting with the device for published ports.
func overlays(w *desired.Want, f Facts) []Overlay {
	list := []Overlay{{Name: reserved.Overlay, vni: f.VNI, encrypted: desired.AllEncrypted(w.Networks)}}
	if !list[0].encrypted && slices.ContainsFunc(w.Networks, func(n desired.Network) bool { return n.Encrypted }) {
		list = append(list, Overlay{Name: reserved.EncryptedOverlay, vni: encryptedVNI(f), encrypted: true})
	}
	for i := range list {
		o := &list[i]
		o.mtu = f.MTU - reserved.Overhead(w.Self.Underlay)
		if o.encrypted {
			o.mtu -= reserved.EncryptedOverhead
		}
		o.IPv6 = f.IPv6 && o.mtu >= reserved.MinMTU6
	}
	return list
}

// HasIPv6 reports whether tasks get IPv6, which depends on the kernel and on the overlay's MTU.
func HasIPv6(w *desired.Want, f Facts) bool { return overlays(w, f)[0].IPv6 }

// carriesPorts reports whether the device carries the traffic of published ports to other nodes.
func (o Overlay) carriesPorts() bool { return o.Name == reserved.Overlay }

// carries reports whether the device carries the network's traffic.
func (o Overlay) carries(n desired.Network) bool { return n.Encrypted == o.encrypted }

// vtep returns the node's VXLAN tunnel endpoint address.
func (o Overlay) vtep(n desired.Node) netip.Addr {
	if o.encrypted {
		return reserved.Wireguard4(n.Index)
	}
	return n.Underlay.Unmap()
}

// Tunnels returns the node's addresses on the device: IPv4 and, if supported, IPv6.
func (o Overlay) Tunnels(index uint32) []netip.Addr {
	switch {
	case !o.IPv6:
		return []netip.Addr{reserved.Tunnel4(index)}
	case o.carriesPorts():
		return []netip.Addr{reserved.Tunnel4(index), reserved.Tunnel6(index)}
	}
	return []netip.Addr{reserved.Tunnel4(index), reserved.EncryptedTunnel6(index)}
}

// plan adds the device and its routes to s.
func (o Overlay) plan(s *netstate.State, w *desired.Want, f Facts) {
	s.Devices[o.Name] = netstate.Device{
		VNI: o.vni, Port: f.Port, Local: o.vtep(w.Self), MAC: reserved.NodeMAC(w.Self.Index), MTU: o.mtu, Group: reserved.OverlayGroup, Up: true,
	}
	// Relax the reverse-path filter. A client's packets arrive through the tunnel, from the node that the client
	// connected to. This node's route to the client uses another device, or may not exist at all.
	s.Sysctls.Add(sysctl.Setting{Path: "net/ipv4/conf/" + o.Name + "/rp_filter", Value: sysctl.LooseRPFilter(f.StrictRPFilter)})
	s.Sysctls.Add(sysctl.Setting{Path: "net/ipv4/conf/" + o.Name + "/forwarding", Value: "1"})
	// Enable route_localnet. If a local process connects to a published port at 127.0.0.1, the replies arrive on this
	// device.
	s.Sysctls.Add(sysctl.Setting{Path: "net/ipv4/conf/" + o.Name + "/route_localnet", Value: "1"})
	if o.IPv6 {
		// Ignore router advertisements. Otherwise any other node could make itself this node's router.
		s.Sysctls.Add(sysctl.Setting{Path: "net/ipv6/conf/" + o.Name + "/accept_ra", Value: "0"})
		s.Sysctls.Add(sysctl.Setting{Path: "net/ipv6/conf/" + o.Name + "/forwarding", Value: "1"})
		s.Sysctls.Add(sysctl.Setting{Path: "net/ipv6/conf/" + o.Name + "/disable_ipv6", Value: "0"})
	}
	if o.carriesPorts() {
		for _, t := range o.Tunnels(w.Self.Index) {
			s.Addrs.Add(netstate.Addr{Dev: o.Name, Addr: cidr.Host(t)})
		}
	} else {
		s.Addrs.Add(netstate.Addr{Dev: o.Name, Addr: cidr.Host(reserved.OverlayAddr(o.Name, w.Self.Index))})
	}
	if o.encrypted {
		s.Rules.Add(netstate.MainRule(reserved.SubnetPriority, netip.PrefixFrom(o.vtep(w.Self), reserved.WireguardBits)))
	}
	networks := desired.NetworksByID(w.Networks)
	for _, n := range w.Nodes {
		if !o.encrypted || n.Key != (wireguard.Key{}) {
			o.planNode(s, n, networks)
			o.planRelayRoutes(s, w, n)
		}
	}
}

// pathMTU returns the largest packet that reaches a node, in bytes, or 0 if the path supports the device's MTU.
func (o Overlay) pathMTU(n desired.Node) int {
	switch {
	case o.carriesPorts():
		return n.PathMTU
	case n.EncryptedPathMTU == 0 && n.PathMTU > 0: // not measured
		return n.PathMTU - reserved.EncryptedOverhead
	}
	return n.EncryptedPathMTU
}

// mss6 returns the TCP segment size that fits the narrowest path, or 0 if all paths carry IPv6's minimum MTU.
func mss6(w *desired.Want, f Facts) uint16 {
	const headers = 40 + 20
	least := reserved.MinMTU6
	for _, o := range overlays(w, f) {
		for _, n := range w.Nodes {
			if mtu := o.pathMTU(n); mtu > 0 {
				least = min(least, max(mtu, reserved.MinMTU4))
			}
		}
	}
	if least == reserved.MinMTU6 {
		return 0
	}
	return uint16(least - headers)
}

// mtuTo returns the MTU, in bytes, of a route to an address behind another node. It returns 0 if
// the path supports the device's MTU.
func (o Overlay) mtuTo(n desired.Node, a netip.Addr) int {
	mtu, least := o.pathMTU(n), reserved.MinMTU4
	if mtu == 0 {
		return 0
	}
	if a.Is6() {
		least = reserved.MinMTU6
	}
	return min(max(mtu, least), o.mtu)
}

// planNode adds the routes to another node and to its tasks.
func (o Overlay) planNode(s *netstate.State, n desired.Node, networks map[string]desired.Network) {
	m := reserved.NodeMAC(n.Index)
	s.FDB.Add(netstate.FDBEntry{Dev: o.Name, MAC: m, To: o.vtep(n)})
	// Claim only the part of the tunnel range that is in use, because clouds use other parts.
	s.Rules.Add(netstate.MainRule(reserved.SubnetPriority, netip.PrefixFrom(reserved.OverlayAddr(o.Name, n.Index), 24)))
	tunnels := o.Tunnels(n.Index)
	s.Routes.Add(netstate.Route{Dev: o.Name, Dst: cidr.Host(reserved.OverlayAddr(o.Name, n.Index)), Via: tunnels[0], Table: unix.RT_TABLE_MAIN})
	for _, t := range tunnels {
		s.Neighbors.Add(netstate.Neighbor{Dev: o.Name, IP: t, MAC: m})
		if !o.carriesPorts() {
			continue
		}
		s.Routes.Add(netstate.Route{Dev: o.Name, Dst: cidr.Host(t), Via: t, Table: unix.RT_TABLE_MAIN})
		s.Routes.Add(netstate.Route{Dev: o.Name, Dst: cidr.DefaultRoute(t), Via: t, Table: reserved.NodeTable(n.Index), MTU: o.mtuTo(n, t)})
		for _, block := range n.Blocks {
			if block.Addr().Is6() == t.Is6() {
				s.Routes.Add(netstate.Route{Dev: o.Name, Dst: block, Via: t, Table: unix.RT_TABLE_MAIN, MTU: o.mtuTo(n, t)})
			}
		}
		s.Rules.Add(netstate.Rule{
			V6: t.Is6(), Priority: reserved.RulePriority + 1,
			Mark: reserved.NodeMark(n.Index), Mask: reserved.MarkAll, Table: reserved.NodeTable(n.Index),
		})
	}
	for _, at := range append(retiredAttachments(n, networks), n.Attachments...) {
		if network, known := networks[at.Network]; !known || !o.carries(network) {
			continue
		}
		for _, a := range at.Addrs {
			switch a = a.Unmap(); {
			case a.Is4():
				s.Routes.Add(netstate.Route{Dev: o.Name, Dst: cidr.Host(a), Via: tunnels[0], Table: unix.RT_TABLE_MAIN, MTU: o.mtuTo(n, a)})
			case o.IPv6:
				s.Routes.Add(netstate.Route{Dev: o.Name, Dst: cidr.Host(a), Via: tunnels[1], Table: unix.RT_TABLE_MAIN, MTU: o.mtuTo(n, a)})
			}
		}
	}
}

// WireGuard returns the desired state of the node's WireGuard device, or nil if nothing is encrypted. Nodes without a
// key are omitted and are unreachable through the device.
func WireGuard(w *desired.Want, f Facts) *wireguard.Want {
	list := overlays(w, f)
	last := list[len(list)-1]
	if !last.encrypted {
		return nil
	}
	want := &wireguard.Want{
		Addr: netip.PrefixFrom(reserved.Wireguard4(w.Self.Index), reserved.WireguardBits), MTU: last.mtu + reserved.Overhead(last.vtep(w.Self)),
		Port: w.EncryptedPort, Peers: make(map[wireguard.Key]wireguard.Peer, len(w.Nodes)),
	}
	for _, n := range w.Nodes {
		if n.Key != (wireguard.Key{}) {
			want.Peers[n.Key] = wireguard.Peer{
				Endpoint: netip.AddrPortFrom(n.Underlay.Unmap(), w.EncryptedPort), Addr: reserved.Wireguard4(n.Index),
				Inbound: n.NoInbound && !w.Self.NoInbound, Outbound: w.Self.NoInbound && !n.NoInbound,
			}
		}
	}
	return want
}

// encryptedVNI returns the VNI of the second overlay, whose frames travel only inside WireGuard. That overlay exists
// only if some networks are encrypted and others are not.
func encryptedVNI(f Facts) int { return f.VNI + 1 }
