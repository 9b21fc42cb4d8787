package ingress

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/wireguard"
)

// overlay is one of the node's VXLAN devices. The first carries published ports and unencrypted
// networks to other nodes. The second carries encrypted networks, whose frames travel inside
// WireGuard. If published ports are encrypted, all traffic is, and only the first device exists.
type overlay struct {
	name      string
	vni       int
	encrypted bool
	mtu       int // in bytes
	ipv6      bool
}

// overlays returns the devices that the node needs, starting with the device for published ports.
func overlays(w *Want, f facts) []overlay {
	list := []overlay{{name: Overlay, vni: f.vni, encrypted: allEncrypted(w.Networks)}}
	if !list[0].encrypted && slices.ContainsFunc(w.Networks, func(n Network) bool { return n.Encrypted }) {
		list = append(list, overlay{name: EncryptedOverlay, vni: encryptedVNI(f), encrypted: true})
	}
	for i := range list {
		o := &list[i]
		o.mtu = f.mtu - overhead(w.Self.Underlay)
		if o.encrypted {
			o.mtu -= encryptedOverhead
		}
		o.ipv6 = f.ipv6 && o.mtu >= leastMTU6
	}
	return list
}

// hasIPv6 reports whether tasks get IPv6, which depends on the kernel and on the overlay's MTU.
func hasIPv6(w *Want, f facts) bool { return overlays(w, f)[0].ipv6 }

// allEncrypted reports whether published ports, and therefore all networks, are encrypted.
func allEncrypted(networks []Network) bool {
	return slices.ContainsFunc(networks, func(n Network) bool { return n.Ingress && n.Encrypted })
}

// leadsPorts reports whether the device carries published ports to other nodes.
func (o overlay) leadsPorts() bool { return o.name == Overlay }

// carries reports whether the device carries the network's traffic.
func (o overlay) carries(n Network) bool { return n.Encrypted == o.encrypted }

// end returns the node's VXLAN tunnel endpoint address.
func (o overlay) end(n Node) netip.Addr {
	if o.encrypted {
		return wireguard4(n.Index)
	}
	return n.Underlay.Unmap()
}

// tunnels returns the node's addresses on the device: IPv4 and, if supported, IPv6.
func (o overlay) tunnels(index uint32) []netip.Addr {
	switch {
	case !o.ipv6:
		return []netip.Addr{tunnel4(index)}
	case o.leadsPorts():
		return []netip.Addr{tunnel4(index), tunnel6(index)}
	}
	return []netip.Addr{tunnel4(index), encryptedTunnel6(index)}
}

// plan adds the device and its routes to s.
func (o overlay) plan(s *state, w *Want, f facts) {
	s.overlays[o.name] = device{
		vni: o.vni, port: f.port, local: o.end(w.Self), mac: nodeMAC(w.Self.Index), mtu: o.mtu, group: overlayGroup, up: true,
	}
	// A client's packets arrive via the node that it connected to, not via the reverse route. There
	// may be no route to the client at all.
	s.sysctls.add(setting{"net/ipv4/conf/" + o.name + "/rp_filter", looseFilter(f.strict)})
	s.sysctls.add(setting{"net/ipv4/conf/" + o.name + "/forwarding", "1"})
	// Replies to a local process that connected to 127.0.0.1 arrive on this device.
	s.sysctls.add(setting{"net/ipv4/conf/" + o.name + "/route_localnet", "1"})
	if o.ipv6 {
		// Otherwise any other node could make itself this node's router.
		s.sysctls.add(setting{"net/ipv6/conf/" + o.name + "/accept_ra", "0"})
		s.sysctls.add(setting{"net/ipv6/conf/" + o.name + "/forwarding", "1"})
		s.sysctls.add(setting{"net/ipv6/conf/" + o.name + "/disable_ipv6", "0"})
	}
	if o.leadsPorts() {
		for _, t := range o.tunnels(w.Self.Index) {
			s.addrs.add(ownAddr{o.name, host(t)})
		}
	}
	networks := byID(w.Networks)
	for _, n := range w.Nodes {
		if !o.encrypted || n.Key != (wireguard.Key{}) {
			o.planNode(s, n, networks)
		}
	}
}

// filterOfAll is the minimum reverse-path filter setting of all devices. Note that 2 is looser than
// 1.
const filterOfAll = "net/ipv4/conf/all/rp_filter"

// looseFilter returns the rp_filter value that accepts packets from any routable source, or from
// any source at all, which saves the route lookup.
func looseFilter(strict bool) string {
	if strict {
		return "2"
	}
	return "0"
}

// mtuTo returns the MTU, in bytes, of a route to an address behind another node. It returns 0 if
// the path supports the device's MTU.
func (o overlay) mtuTo(n Node, a netip.Addr) int {
	if n.PathMTU == 0 {
		return 0
	}
	mtu, least := n.PathMTU, leastMTU4
	if !o.leadsPorts() {
		mtu -= encryptedOverhead
	}
	if a.Is6() {
		least = leastMTU6
	}
	return min(max(mtu, least), o.mtu)
}

// planNode adds the routes to another node and to its tasks.
func (o overlay) planNode(s *state, n Node, networks map[string]Network) {
	m := nodeMAC(n.Index)
	s.frames.add(frame{o.name, m, o.end(n)})
	tunnels := o.tunnels(n.Index)
	for _, t := range tunnels {
		s.neighs.add(neigh{o.name, t, m})
		if !o.leadsPorts() {
			continue
		}
		s.routes.add(route{dev: o.name, dst: host(t), via: t, table: unix.RT_TABLE_MAIN})
		s.routes.add(route{dev: o.name, dst: everything(t), via: t, table: nodeTable(n.Index), mtu: o.mtuTo(n, t)})
		s.rules.add(policy{
			v6: t.Is6(), priority: rulePriority + 1,
			mark: nodeMark(n.Index), mask: markAll, table: nodeTable(n.Index),
		})
	}
	for _, at := range n.Attachments {
		if network, known := networks[at.Network]; !known || !o.carries(network) {
			continue
		}
		for _, a := range at.Addrs {
			switch a = a.Unmap(); {
			case a.Is4():
				s.routes.add(route{dev: o.name, dst: host(a), via: tunnels[0], table: unix.RT_TABLE_MAIN, mtu: o.mtuTo(n, a)})
			case o.ipv6:
				s.routes.add(route{dev: o.name, dst: host(a), via: tunnels[1], table: unix.RT_TABLE_MAIN, mtu: o.mtuTo(n, a)})
			}
		}
	}
}

// encryption returns the desired state of the node's WireGuard device, or nil if nothing is
// encrypted. Nodes without a key are omitted and are unreachable through it.
func encryption(w *Want, f facts) *wireguard.Want {
	list := overlays(w, f)
	last := list[len(list)-1]
	if !last.encrypted {
		return nil
	}
	want := &wireguard.Want{
		Addr: netip.PrefixFrom(wireguard4(w.Self.Index), wireguardBits), MTU: last.mtu + overhead(last.end(w.Self)),
		Port: w.EncryptedPort, Peers: make(map[wireguard.Key]wireguard.Peer, len(w.Nodes)),
	}
	for _, n := range w.Nodes {
		if n.Key != (wireguard.Key{}) {
			want.Peers[n.Key] = wireguard.Peer{Endpoint: netip.AddrPortFrom(n.Underlay.Unmap(), w.EncryptedPort), Addr: wireguard4(n.Index)}
		}
	}
	return want
}

// Unencrypted returns an error if networks require encryption and this node cannot provide it.
// Other nodes then cannot reach those networks' local tasks. If all traffic is encrypted, the data
// plane's Trouble reports this instead.
func Unencrypted(p *Plane) error {
	if w := p.want.Load(); w == nil || allEncrypted(w.Networks) {
		return nil
	}
	return p.encryption.Trouble()
}

// encrypted reports the nodes that encrypted traffic does not reach.
func (p prober) encrypted(context.Context) (findings []Finding, err error) {
	if !slices.ContainsFunc(p.want.Networks, func(n Network) bool { return n.Encrypted }) {
		return nil, nil
	}
	silent := p.silentPeers()
	for _, n := range p.want.Nodes {
		switch {
		case n.Key == (wireguard.Key{}):
			findings = append(findings, Finding{NodeID: n.ID, Text: fmt.Sprintf("node %s has no key of WireGuard: nothing is sent to it in encrypted networks", n.at())})
		case slices.Contains(silent, n.Key):
			text := fmt.Sprintf("node %s does not answer by WireGuard: UDP port %d is closed on the way between %s and it, or it cannot encrypt, as \"muster node ls\" says then",
				n.at(), p.want.EncryptedPort, p.want.Self.Underlay.Unmap())
			findings = append(findings, silentTunnel(n, p.want.EncryptedPort, text))
		}
	}
	return findings, nil
}
