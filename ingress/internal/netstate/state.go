// Package netstate describes the network state that the data plane owns in the kernel, and compares
// two such states. It does no I/O: package plan computes a state, and package kernel reads and
// applies one.
package netstate

import (
	"maps"
	"net/netip"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/host/sysctl"
)

// State is kernel state, either desired or observed. All entries are comparable, so a diff is a set
// difference.
type State struct {
	Devices   map[string]Device // the VXLAN devices by name
	Addrs     set.Set[Addr]
	Neighbors set.Set[Neighbor]
	FDB       set.Set[FDBEntry]
	Routes    set.Set[Route]
	Rules     set.Set[Rule]
	// Sysctls are settings below /proc/sys.
	Sysctls set.Set[sysctl.Setting]
	Tables  map[ruleset.ID]*ruleset.Table
}

// Device is a VXLAN device. The zero value means that it does not exist.
type Device struct {
	VNI   int
	Port  int
	Local netip.Addr
	MAC   reserved.MAC
	MTU   int
	Group uint32
	Up    bool
	// NoARP and HasMaster are never set in a desired state. If either is set, the device loses all packets.
	NoARP, HasMaster bool
}

// Addr is an address on a VXLAN device.
type Addr struct {
	Dev  string
	Addr netip.Prefix
}

// Neighbor is the neighbor entry for another node's tunnel address.
type Neighbor struct {
	Dev string
	IP  netip.Addr
	MAC reserved.MAC
}

// FDBEntry is a forwarding database entry: the destination of the frames for a MAC address.
type FDBEntry struct {
	Dev string
	MAC reserved.MAC
	To  netip.Addr
}

// Route is a route to a node via a VXLAN device, or an unreachable route if Via is not valid.
type Route struct {
	Dev   string
	Dst   netip.Prefix
	Via   netip.Addr
	Table uint32
	MTU   int // in bytes; 0 means the device's MTU
}

// Rule is a policy routing rule.
type Rule struct {
	V6       bool
	Priority int
	Invert   bool // for packets without the mark
	Mark     uint32
	Mask     uint32
	To       netip.Prefix // all destinations if not valid
	Table    uint32       // look routes up in this table
	GoTo     int          // or jump to the rule with this priority; both may be unset
}

// MainRule returns a rule that looks up a prefix in the main table. Without it, a VPN's table with a wider route would
// take the traffic, because the kernel consults the main table last.
func MainRule(priority int, to netip.Prefix) Rule {
	return Rule{V6: to.Addr().Is6(), Priority: priority, To: to.Masked(), Table: unix.RT_TABLE_MAIN}
}

// New returns an empty state.
func New() *State {
	return &State{
		Devices: make(map[string]Device),
		Addrs:   make(set.Set[Addr]), Neighbors: make(set.Set[Neighbor]), FDB: make(set.Set[FDBEntry]),
		Routes: make(set.Set[Route]), Rules: make(set.Set[Rule]), Sysctls: make(set.Set[sysctl.Setting]),
		Tables: make(map[ruleset.ID]*ruleset.Table),
	}
}

// AddTable adds or replaces an nftables table.
func (s *State) AddTable(t *ruleset.Table) { s.Tables[t.ID] = t }

// DropDevice drops the entries that the kernel removes when a VXLAN device is deleted or goes down. It also clears all
// sysctls, so that they are written again.
func (s *State) DropDevice(name string) {
	delete(s.Devices, name)
	maps.DeleteFunc(s.Addrs, func(a Addr, _ struct{}) bool { return a.Dev == name })
	maps.DeleteFunc(s.Neighbors, func(n Neighbor, _ struct{}) bool { return n.Dev == name })
	maps.DeleteFunc(s.FDB, func(f FDBEntry, _ struct{}) bool { return f.Dev == name })
	maps.DeleteFunc(s.Routes, func(r Route, _ struct{}) bool { return r.Dev == name })
	s.Sysctls = make(set.Set[sysctl.Setting])
}

// HasRoute reports whether the route exists on any device.
func (s *State) HasRoute(r Route) bool {
	for r.Dev = range s.Devices {
		if s.Routes.Has(r) {
			return true
		}
	}
	r.Dev = ""
	return s.Routes.Has(r)
}

// HasEntry reports whether an address is bound to a MAC on any device, as a neighbor or in the forwarding database.
func (s *State) HasEntry(a netip.Addr, mac reserved.MAC) bool {
	for dev := range s.Devices {
		if s.Neighbors.Has(Neighbor{dev, a, mac}) || s.FDB.Has(FDBEntry{dev, mac, a}) {
			return true
		}
	}
	return false
}

// Selects reports whether a routing rule directs traffic to a route's table and to all of its destinations.
func (s *State) Selects(r Route) bool {
	for rule := range s.Rules {
		if rule.Table == r.Table && (!rule.To.IsValid() || rule.To.Bits() <= r.Dst.Bits() && rule.To.Overlaps(r.Dst)) {
			return true
		}
	}
	return false
}

// TableFamilies returns the nftables families in use.
func TableFamilies(ipv6 bool) []nftables.TableFamily {
	if ipv6 {
		return []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyIPv6}
	}
	return []nftables.TableFamily{nftables.TableFamilyIPv4}
}
