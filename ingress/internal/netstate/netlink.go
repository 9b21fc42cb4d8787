package netstate

import (
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/reserved"
)

// Netlink returns the netlink form of the entry, on the device with the given index.
func (n Neighbor) Netlink(link int) *netlink.Neigh {
	family := unix.AF_INET
	if n.IP.Is6() {
		family = unix.AF_INET6
	}
	return &netlink.Neigh{
		LinkIndex: link, Family: family, State: unix.NUD_PERMANENT,
		IP: n.IP.AsSlice(), HardwareAddr: n.MAC.HardwareAddr(),
	}
}

// Netlink returns the netlink form of the entry, on the device with the given index.
func (f FDBEntry) Netlink(link int) *netlink.Neigh {
	return &netlink.Neigh{
		LinkIndex: link, Family: unix.AF_BRIDGE, State: unix.NUD_NOARP | unix.NUD_PERMANENT, Flags: unix.NTF_SELF,
		IP: f.To.AsSlice(), HardwareAddr: f.MAC.HardwareAddr(),
	}
}

// Netlink returns the netlink form of the route, on the device with the given index.
func (r Route) Netlink(link int) *netlink.Route {
	n := &netlink.Route{Dst: cidr.IPNet(r.Dst), Table: int(r.Table), Protocol: reserved.RouteProtocol, Family: unix.AF_INET}
	if r.Dst.Addr().Is6() {
		n.Family = unix.AF_INET6
	}
	if !r.Via.IsValid() {
		n.Type, n.Priority = unix.RTN_UNREACHABLE, int(reserved.UnreachableMetric)
		return n
	}
	n.LinkIndex, n.Gw = link, r.Via.AsSlice()
	n.MTU, n.MTULock = r.MTU, r.MTU > 0 && r.Dst.Addr().Is6() // otherwise IPv6 forwarding uses the device's MTU
	n.SetFlag(netlink.FLAG_ONLINK)
	return n
}

// Netlink returns the netlink form of the rule.
func (p Rule) Netlink() *netlink.Rule {
	r := netlink.NewRule()
	r.Family, r.Priority, r.Protocol = unix.AF_INET, p.Priority, reserved.RouteProtocol
	if p.V6 {
		r.Family = unix.AF_INET6
	}
	if p.To.IsValid() {
		r.Dst = cidr.IPNet(p.To)
	}
	if p.Mask != 0 {
		r.Mark, r.Mask, r.Invert = p.Mark, &p.Mask, p.Invert
	}
	switch {
	case p.Table != 0:
		r.Table = int(p.Table)
	case p.GoTo != 0:
		r.Goto = p.GoTo
	default:
		r.Type = unix.FR_ACT_NOP
	}
	return r
}
