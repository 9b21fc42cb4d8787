package ingress

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/wireguard"
)

// overlay is one of the node's VXLAN devices. The first leads published ports and
// plain networks to other nodes, the other one encrypted networks: its frames go
// from node to node within WireGuard. Where published ports are encrypted so is all
// else, and there is only the first.
type overlay struct {
	name      string
	vni       int
	encrypted bool
	mtu       int // in bytes
	ipv6      bool
}

// overlays returns the devices that the node needs, that of published ports first.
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

// allEncrypted reports whether published ports are encrypted, and with them all else.
func allEncrypted(networks []Network) bool {
	return slices.ContainsFunc(networks, func(n Network) bool { return n.Ingress && n.Encrypted })
}

// leadsPorts reports whether published ports lead to other nodes by the device.
func (o overlay) leadsPorts() bool { return o.name == Overlay }

// carries reports whether the device leads to the network's tasks.
func (o overlay) carries(n Network) bool { return n.Encrypted == o.encrypted }

// end is where the node's frames come from, and where those for it are sent.
func (o overlay) end(n Node) netip.Addr {
	if o.encrypted {
		return wireguard4(n.Index)
	}
	return n.Underlay.Unmap()
}

// tunnels are the node's addresses on the device, IPv4 and, if it has any, IPv6.
func (o overlay) tunnels(index uint32) []netip.Addr {
	switch {
	case !o.ipv6:
		return []netip.Addr{tunnel4(index)}
	case o.leadsPorts():
		return []netip.Addr{tunnel4(index), tunnel6(index)}
	}
	return []netip.Addr{tunnel4(index), encryptedTunnel6(index)}
}

// plan adds the device and the ways by it to s.
func (o overlay) plan(s *state, w *Want, f facts) {
	s.overlays[o.name] = device{
		vni: o.vni, port: f.port, local: o.end(w.Self), mac: nodeMAC(w.Self.Index), mtu: o.mtu, group: overlayGroup, up: true,
	}
	// A client's packets come by the node it called, and not where the route
	// to it leads; there may be no route to it at all.
	s.sysctls.add(setting{"net/ipv4/conf/" + o.name + "/rp_filter", looseFilter(f.strict)})
	s.sysctls.add(setting{"net/ipv4/conf/" + o.name + "/forwarding", "1"})
	// A process of this node calls 127.0.0.1: replies to it come from here.
	s.sysctls.add(setting{"net/ipv4/conf/" + o.name + "/route_localnet", "1"})
	if o.ipv6 {
		// Or any other node could make itself this one's router.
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

// filterOfAll is the filter of sources that all devices have at least, but for 2,
// which is looser than 1.
const filterOfAll = "net/ipv4/conf/all/rp_filter"

// looseFilter is the setting of a device that lets packets in from wherever there
// is a route to, or, which saves looking for one, from anywhere.
func looseFilter(strict bool) string {
	if strict {
		return "2"
	}
	return "0"
}

// mtuTo is the MTU of a route to an address behind another node, in bytes; 0 where the
// path there carries what the device does.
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

// planNode leads to another node and to its tasks.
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

// encryption returns what the node's WireGuard device should be, nil if nothing is
// encrypted. Nodes that have no key are left out: they are not reached by it.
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

// Unencrypted returns why this node cannot encrypt although networks ask for it:
// their tasks here are not reached from other nodes. Where all is encrypted that is
// the data plane's Trouble.
func Unencrypted(p *Plane) error {
	if w := p.want.Load(); w == nil || allEncrypted(w.Networks) {
		return nil
	}
	return p.encryption.Trouble()
}

// encrypted tells which nodes are not reached where traffic is encrypted.
func (p prober) encrypted(context.Context) (findings []Finding, err error) {
	if !slices.ContainsFunc(p.want.Networks, func(n Network) bool { return n.Encrypted }) {
		return nil, nil
	}
	silent := p.encryption.Silent()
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
