package ingress

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/muster/muster/ingress/ruleset"
)

// state is kernel state, either desired or observed. All entries are comparable, so a diff is a set
// difference.
type state struct {
	overlays map[string]device // the VXLAN devices by name
	addrs    set[ownAddr]
	neighs   set[neigh]
	frames   set[frame]
	routes   set[route]
	rules    set[policy]
	// sysctls are settings below /proc/sys.
	sysctls set[setting]
	tables  map[ruleset.ID]*ruleset.Table
}

type set[T comparable] map[T]struct{}

func (s set[T]) add(v T) { s[v] = struct{}{} }

func (s set[T]) has(v T) bool {
	_, ok := s[v]
	return ok
}

func setOf[T comparable](list []T) set[T] {
	s := make(set[T], len(list))
	for _, v := range list {
		s.add(v)
	}
	return s
}

// minus returns the elements of s that are not in other.
func (s set[T]) minus(other set[T]) []T {
	var d []T
	for v := range s {
		if _, ok := other[v]; !ok {
			d = append(d, v)
		}
	}
	return d
}

// device is a VXLAN device. The zero value means that it does not exist.
type device struct {
	vni   int
	port  int
	local netip.Addr
	mac   mac
	mtu   int
	group uint32
	up    bool
	// noARP and enslaved are never wanted: either makes the device lose all packets.
	noARP, enslaved bool
}

// ownAddr is an address on a VXLAN device.
type ownAddr struct {
	dev  string
	addr netip.Prefix
}

// neigh is the neighbor entry for another node's tunnel address.
type neigh struct {
	dev string
	ip  netip.Addr
	mac mac
}

// frame is a forwarding database entry: the destination of the frames for a MAC address.
type frame struct {
	dev string
	mac mac
	to  netip.Addr
}

// route is a route to a node via a VXLAN device, or an unreachable route if via is not valid.
type route struct {
	dev   string
	dst   netip.Prefix
	via   netip.Addr
	table uint32
	mtu   int // in bytes; 0 means the device's MTU
}

// policy is a policy routing rule.
type policy struct {
	v6       bool
	priority int
	not      bool // for packets without the mark
	mark     uint32
	mask     uint32
	table    uint32 // look routes up in this table
	goTo     int    // or jump to the rule with this priority; both may be unset
}

type setting struct{ path, value string }

func (m mac) addr() net.HardwareAddr { return slices.Clone(m[:]) }

func newState() *state {
	return &state{
		overlays: make(map[string]device),
		addrs:    make(set[ownAddr]), neighs: make(set[neigh]), frames: make(set[frame]),
		routes: make(set[route]), rules: make(set[policy]), sysctls: make(set[setting]),
		tables: make(map[ruleset.ID]*ruleset.Table),
	}
}

func (s *state) addTable(t *ruleset.Table) { s.tables[t.ID] = t }

// forgetDevice drops the entries that the kernel removes when a VXLAN device is deleted or goes
// down.
func (s *state) forgetDevice(name string) {
	delete(s.overlays, name)
	maps.DeleteFunc(s.addrs, func(a ownAddr, _ struct{}) bool { return a.dev == name })
	maps.DeleteFunc(s.neighs, func(n neigh, _ struct{}) bool { return n.dev == name })
	maps.DeleteFunc(s.frames, func(f frame, _ struct{}) bool { return f.dev == name })
	maps.DeleteFunc(s.routes, func(r route, _ struct{}) bool { return r.dev == name })
	s.sysctls = make(set[setting])
}

// leads reports whether the route exists on any device.
func (s *state) leads(r route) bool {
	for r.dev = range s.overlays {
		if s.routes.has(r) {
			return true
		}
	}
	r.dev = ""
	return s.routes.has(r)
}

// tableChanges are the differences between tables.
type tableChanges map[ruleset.ID]ruleset.Changes

func diffTables(have, want *state) tableChanges {
	c := make(tableChanges)
	for id, t := range want.tables {
		c[id] = ruleset.Diff(have.tables[id], t)
	}
	return c
}

// drift lists, in human-readable form, the entries that are missing from have or extra in it,
// compared with want.
func drift(have, want *state) []string { return differences(have, want, diffTables(have, want)) }

// differences is drift with precomputed table differences.
func differences(have, want *state, tables tableChanges) []string {
	var lines []string
	for _, name := range []string{Overlay, EncryptedOverlay} {
		if h, w := have.overlays[name], want.overlays[name]; h != w {
			lines = append(lines, fmt.Sprintf("device %s is %s, not %s", name, h, w))
		}
	}
	lines = append(lines, describe("address", have.addrs, want.addrs)...)
	lines = append(lines, describe("neighbour", have.neighs, want.neighs)...)
	lines = append(lines, describe("forwarding entry", have.frames, want.frames)...)
	lines = append(lines, describe("route", have.routes, want.routes)...)
	lines = append(lines, describe("routing rule", have.rules, want.rules)...)
	for _, s := range want.sysctls.minus(have.sysctls) {
		lines = append(lines, fmt.Sprintf("sysctl %s is not %s", s.path, s.value))
	}
	for id, t := range want.tables {
		lines = append(lines, tables[id].Describe(t)...)
	}
	slices.Sort(lines)
	return lines
}

func describe[T comparable](what string, have, want set[T]) []string {
	var lines []string
	for _, v := range want.minus(have) {
		lines = append(lines, fmt.Sprintf("%s is missing: %v", what, v))
	}
	for _, v := range have.minus(want) {
		lines = append(lines, fmt.Sprintf("%s is left over: %v", what, v))
	}
	return lines
}

func (d device) String() string {
	if d == (device{}) {
		return "missing"
	}
	line := fmt.Sprintf("vni %d port %d local %s mac %s mtu %d group %d up %t", d.vni, d.port, d.local, d.mac, d.mtu, d.group, d.up)
	if d.noARP {
		line += " arp off"
	}
	if d.enslaved {
		line += " and has a master"
	}
	return line
}

func (m mac) String() string { return m.addr().String() }

func (a ownAddr) String() string { return fmt.Sprintf("%s on %s", a.addr, a.dev) }

func (n neigh) String() string { return fmt.Sprintf("%s at %s on %s", n.ip, n.mac, n.dev) }

func (f frame) String() string { return fmt.Sprintf("%s to %s on %s", f.mac, f.to, f.dev) }

func (r route) String() string {
	if !r.via.IsValid() {
		return fmt.Sprintf("%s unreachable", r.dst)
	}
	text := fmt.Sprintf("%s via %s on %s table %d", r.dst, r.via, r.dev, r.table)
	if r.mtu > 0 {
		text += fmt.Sprint(" mtu ", r.mtu)
	}
	return text
}

func (p policy) String() string {
	fam := "ip"
	if p.v6 {
		fam = "ip6"
	}
	not := ""
	if p.not {
		not = "not "
	}
	switch {
	case p.table != 0:
		return fmt.Sprintf("%s priority %d %smark %#x/%#x table %d", fam, p.priority, not, p.mark, p.mask, p.table)
	case p.goTo != 0:
		return fmt.Sprintf("%s priority %d %smark %#x/%#x goto %d", fam, p.priority, not, p.mark, p.mask, p.goTo)
	}
	return fmt.Sprintf("%s priority %d nop", fam, p.priority)
}
