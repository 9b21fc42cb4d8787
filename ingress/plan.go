package ingress

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/ingress/wireguard"
)

// facts are the node properties that a plan depends on.
type facts struct {
	underlay string // the device that has the underlay address
	mtu      int    // of that device
	ipv6     bool   // the kernel has IPv6
	// zones is set if the kernel supports conntrack zones, or may support them.
	zones bool
	// strict is set if net.ipv4.conf.all.rp_filter is 1. A device's own setting then applies only if
	// it is larger.
	strict bool
	// noPickup is ruleset.Names.NoPickup.
	noPickup bool
	vni      int
	port     int
}

// plan returns the desired kernel state. The want must be valid.
func plan(w *Want, f facts) *state {
	s := planElements(w, f)
	for _, fam := range tableFamilies(f.ipv6) {
		s.tables[ruleset.ID{Family: fam, Name: ruleset.Mesh}].Hook(names(w, f))
		if f.zones {
			s.addTable(ruleset.NewZones(fam, names(w, f)))
		}
	}
	return s
}

// planElements is plan without the rules that every packet traverses. They are expensive to build
// and equal on both sides of a change.
func planElements(w *Want, f facts) *state {
	s := newState()
	planForwarding(s, f)
	for _, o := range overlays(w, f) {
		o.plan(s, w, f)
	}
	planRouting(s, w, f)
	for _, fam := range tableFamilies(f.ipv6) {
		s.addTable(planTable(ruleset.New(fam), w, f))
	}
	return s
}

func tableFamilies(ipv6 bool) []nftables.TableFamily {
	if ipv6 {
		return []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyIPv6}
	}
	return []nftables.TableFamily{nftables.TableFamilyIPv4}
}

// planForwarding enables forwarding and makes conntrack delete a connection when it is reset. By
// default, the kernel keeps a connection that the server reset for 10 s. During that time it sends
// new connections from the same client port to the same server, which may be a task that has
// stopped or is stopping. This is not possible for SCTP, because conntrack starts an association in
// the closed state.
func planForwarding(s *state, f facts) {
	s.sysctls.add(setting{"net/netfilter/nf_conntrack_tcp_timeout_close", "0"})
	s.sysctls.add(setting{"net/ipv4/ip_forward", "1"})
	// A device may override the global setting.
	s.sysctls.add(setting{"net/ipv4/conf/" + f.underlay + "/forwarding", "1"})
	if f.ipv6 {
		s.sysctls.add(setting{"net/ipv6/conf/all/forwarding", "1"})
		s.sysctls.add(setting{"net/ipv6/conf/" + f.underlay + "/forwarding", "1"})
	}
}

// planRouting adds the routing that is independent of other nodes. Packets without our mark skip
// the per-node rules. An address without a task is unreachable instead of being routed externally.
func planRouting(s *state, w *Want, f facts) {
	for _, v6 := range []bool{false, true} {
		if v6 && !f.ipv6 {
			continue
		}
		s.rules.add(policy{v6: v6, priority: rulePriority, not: true, mark: markTag, mask: markTagMask, goTo: rulePriority + 2})
		s.rules.add(policy{v6: v6, priority: rulePriority + 2})
		for _, p := range subnets(w, v6) {
			s.routes.add(route{dst: p, table: unix.RT_TABLE_MAIN})
		}
	}
}

func names(w *Want, f facts) ruleset.Names {
	n := ruleset.Names{
		Overlay: Overlay, OverlayGroup: overlayGroup, Tasks: TaskLinkPrefix + "*", Wireguard: wireguard.Device,
		MarkTag: markTag, MarkTagMask: markTagMask, HostAccessGroup: hostAccessGroup,
		VNI: uint32(f.vni), EncryptedVNI: uint32(encryptedVNI(f)), VXLANPort: uint16(f.port), NoPickup: f.noPickup,
	}
	if allEncrypted(w.Networks) { // the only device uses the first VNI
		n.VNI, n.EncryptedVNI = n.EncryptedVNI, n.VNI
	}
	return n
}

// isPublished reports whether a port is valid and published on this node.
func (p *Port) isPublished() bool {
	return canPublish(p.Protocol) && (!p.HostMode || len(p.Endpoints) > 0)
}

// owns reports whether this node uses the port for cluster traffic.
func (w *Want) owns(p Port) bool { return slices.Contains(w.Own, Listener{p.Protocol, p.Published}) }

type portKey struct {
	proto byte
	port  uint16
}

// String formats the port as "8111/tcp".
func (k portKey) String() string { return fmt.Sprintf("%d/%s", k.port, ruleset.ProtocolName(k.proto)) }

// published returns the endpoints of each port in one family. They are sorted by address, so that a
// set of endpoints always yields the same state.
func published(w *Want, v6 bool) map[portKey][]netip.AddrPort {
	m := make(map[portKey][]netip.AddrPort)
	for _, p := range w.Ports {
		if !p.isPublished() || w.owns(p) || p.At.IsValid() && p.At.Addr().Is6() != v6 {
			continue
		}
		key := p.key()
		endpoints := m[key]
		for _, e := range p.Endpoints {
			a := e.Addr4
			if v6 {
				a = e.Addr6
			}
			if a.IsValid() {
				endpoints = append(endpoints, netip.AddrPortFrom(a.Addr().Unmap(), a.Port()))
			}
		}
		slices.SortFunc(endpoints, netip.AddrPort.Compare)
		m[key] = slices.Compact(endpoints)
	}
	return m
}

// subnets returns the subnets of a family, omitting those contained in others.
func subnets(w *Want, v6 bool) []netip.Prefix {
	var list []netip.Prefix
	for _, p := range w.subnets() {
		if p.Addr().Is6() == v6 {
			list = append(list, p.Masked())
		}
	}
	return outermost(list)
}

// outermost returns the prefixes, all of one family, that are not contained in others.
func outermost(list []netip.Prefix) (apart []netip.Prefix) {
	// Sorting puts each prefix after the prefix that contains it, with only that prefix's other
	// subnets in between.
	slices.SortFunc(list, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })
	for _, p := range list {
		if len(apart) == 0 || !apart[len(apart)-1].Overlaps(p) {
			apart = append(apart, p)
		}
	}
	return apart
}

// within reports whether an address is in one of the prefixes, which must be in the form that
// subnets returns.
func within(subnets []netip.Prefix, a netip.Addr) bool {
	i, begins := slices.BinarySearchFunc(subnets, a, func(p netip.Prefix, a netip.Addr) int { return p.Addr().Compare(a) })
	return begins || i > 0 && subnets[i-1].Contains(a)
}

func ofFamily(addrs []netip.Addr, v6 bool) []netip.Addr {
	var list []netip.Addr
	for _, a := range addrs {
		if a = a.Unmap(); a.IsValid() && a.Is6() == v6 {
			list = append(list, a)
		}
	}
	return list
}

// host is the prefix of one address.
func host(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// everything is the default route of an address's family.
func everything(a netip.Addr) netip.Prefix {
	if a.Is4() {
		return netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	}
	return netip.PrefixFrom(netip.IPv6Unspecified(), 0)
}
