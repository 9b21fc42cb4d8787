// Package plan translates a desired state into kernel state: devices, routes, sysctls, nftables
// rules and set elements. It does no I/O, and equal inputs yield equal plans.
package plan

import (
	"net/netip"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/internal/host/sysctl"
)

// Facts are the node properties that a plan depends on.
type Facts struct {
	Underlay string // the device that has the underlay address
	MTU      int    // MTU of that device
	IPv6     bool   // the kernel has IPv6
	// Zones is set if the kernel supports conntrack zones, or if support has not been ruled out yet.
	Zones bool
	// StrictRPFilter is set if net.ipv4.conf.all.rp_filter is 1. A device's own setting then applies only if it is 2
	// (loose), because the kernel uses the larger of the two values.
	StrictRPFilter bool
	// NoPickup is ruleset.Names.NoPickup.
	NoPickup bool
	// Proxy and DenyEgress are as in ruleset.Names.
	Proxy, DenyEgress bool
	VNI               int
	Port              int
	// Perimeter may be nil. It is a pointer so that Facts are comparable, and is replaced only if it changes.
	Perimeter *ruleset.Perimeter
}

// Build returns the desired kernel state. The Want must be valid.
func Build(w *desired.Want, f Facts) *netstate.State {
	s := elements(w, f, ruleset.New)
	for _, fam := range netstate.TableFamilies(f.IPv6) {
		s.Tables[ruleset.ID{Family: fam, Name: ruleset.Mesh}].Hook(names(w, f))
		if f.Zones {
			s.AddTable(ruleset.NewZones(fam, names(w, f)))
		}
	}
	return s
}

// Elements is like Build, but omits the rules that every packet traverses. They are expensive to
// build, and an incremental change never affects them. It also leaves the endpoints' slots to [netstate.State.Patch].
func Elements(w *desired.Want, f Facts) *netstate.State { return elements(w, f, ruleset.NewPartial) }

func elements(w *desired.Want, f Facts, newTable func(nftables.TableFamily) *ruleset.Table) *netstate.State {
	s := netstate.New()
	planForwarding(s, f)
	for _, o := range overlays(w, f) {
		o.plan(s, w, f)
	}
	planRouting(s, w, f)
	planGateways(s, w)
	for _, fam := range netstate.TableFamilies(f.IPv6) {
		s.AddTable(planTable(newTable(fam), w, f))
	}
	planPodAccess(s, s.Tables[ruleset.ID{Family: nftables.TableFamilyIPv4, Name: ruleset.Mesh}], w)
	return s
}

// planForwarding enables forwarding and makes conntrack delete a connection as soon as it is reset. By default, the
// kernel keeps the entry for 10 s after a reset by the server. During that time, the stale entry sends new connections
// from the same client port to the same server, which may be a task that has stopped or is stopping. The equivalent
// timeout for SCTP cannot be set to zero, because conntrack also puts new SCTP associations in the closed state.
func planForwarding(s *netstate.State, f Facts) {
	s.Sysctls.Add(sysctl.Setting{Path: "net/netfilter/nf_conntrack_tcp_timeout_close", Value: "0"})
	s.Sysctls.Add(sysctl.HalfClosedTimeout())
	s.Sysctls.Add(sysctl.Setting{Path: "net/ipv4/ip_forward", Value: "1"})
	// Enable forwarding on the underlay device too, because a device may override the global setting.
	s.Sysctls.Add(sysctl.Setting{Path: "net/ipv4/conf/" + f.Underlay + "/forwarding", Value: "1"})
	if f.IPv6 {
		s.Sysctls.Add(sysctl.Setting{Path: "net/ipv6/conf/all/forwarding", Value: "1"})
		s.Sysctls.Add(sysctl.Setting{Path: "net/ipv6/conf/" + f.Underlay + "/forwarding", Value: "1"})
	}
}

// planRouting adds the routing that is independent of other nodes. Packets without our mark skip
// the per-node rules. An address without a task is unreachable instead of being routed externally.
func planRouting(s *netstate.State, w *desired.Want, f Facts) {
	for _, v6 := range []bool{false, true} {
		if v6 && !f.IPv6 {
			continue
		}
		s.Rules.Add(netstate.Rule{V6: v6, Priority: reserved.RulePriority, Invert: true, Mark: reserved.MarkTag, Mask: reserved.MarkTagMask, GoTo: reserved.RulePriority + 2})
		s.Rules.Add(netstate.Rule{V6: v6, Priority: reserved.RulePriority + 2})
		subnets := desired.Subnets(w, v6)
		// Merge the subnets, because each routed packet traverses the rules one by one.
		for _, p := range append(cidr.Merge(subnets), reserved.OwnRange(v6)) {
			s.Rules.Add(netstate.MainRule(reserved.SubnetPriority, p))
		}
		for _, p := range subnets {
			s.Routes.Add(netstate.Route{Dst: p, Table: unix.RT_TABLE_MAIN})
		}
	}
}

func names(w *desired.Want, f Facts) ruleset.Names {
	n := ruleset.Names{
		Overlay: reserved.Overlay, OverlayGroup: reserved.OverlayGroup, Tasks: reserved.TaskLinkPrefix + "*", Wireguard: wireguard.Device,
		MarkTag: reserved.MarkTag, MarkTagMask: reserved.MarkTagMask, HostAccessGroup: reserved.HostAccessGroup,
		VNI: uint32(f.VNI), EncryptedVNI: uint32(encryptedVNI(f)), VXLANPort: uint16(f.Port), NoPickup: f.NoPickup, Proxy: f.Proxy,
		Underlay: w.Self.Underlay.Unmap(), Public: w.Self.Public, DenyEgress: f.DenyEgress, Index: w.Self.Index,
		Probes: [2]netip.Prefix{reserved.OverlayRange(reserved.Overlay), reserved.OverlayRange(reserved.EncryptedOverlay)}, MSS6: mss6(w, f),
	}
	pods := podAccessOf(w)
	n.PodGateway, n.HostClient = pods.gateway, pods.hostClient
	if desired.AllEncrypted(w.Networks) { // there is only one device, and its encrypted frames use the first VNI
		n.VNI, n.EncryptedVNI = n.EncryptedVNI, n.VNI
	}
	return n
}
