package kernel

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/host/sysctl"
)

// Read returns the kernel state that muster owns. It reads only the sysctls in want.
func (k *Handle) Read(want *netstate.State) (*netstate.State, error) {
	s := netstate.New()
	on, err := k.readOverlays(s)
	if err != nil {
		return nil, err
	}
	if err := k.readRoutes(s, on); err != nil {
		return nil, err
	}
	if err := k.readRules(s); err != nil {
		return nil, err
	}
	readSysctls(s, want)
	for id := range want.Tables {
		t, err := ruleset.Read(id)
		if err != nil {
			return nil, err
		}
		if t != nil {
			s.Tables[id] = t
		}
	}
	return s, nil
}

// Matches reports whether the devices, addresses, routes, rules and sysctls in the kernel match the known state. It
// returns false if they cannot be read.
func (k *Handle) Matches(known *netstate.State) bool {
	have := netstate.New()
	on, err := k.readOverlays(have)
	if err != nil || k.readRoutes(have, on) != nil || k.readRules(have) != nil {
		return false
	}
	readSysctls(have, known)
	return maps.Equal(have.Devices, known.Devices) && maps.Equal(have.Addrs, known.Addrs) && maps.Equal(have.Neighbors, known.Neighbors) &&
		maps.Equal(have.FDB, known.FDB) && maps.Equal(have.Routes, known.Routes) && maps.Equal(have.Rules, known.Rules) &&
		maps.Equal(have.Sysctls, known.Sysctls)
}

// readSysctls reads the sysctls in want.
func readSysctls(s, want *netstate.State) {
	for w := range want.Sysctls {
		switch v, err := sysctl.Read(w.Path); {
		case err != nil:
		case w.IsMetBy(v):
			s.Sysctls.Add(w)
		default:
			s.Sysctls.Add(sysctl.Setting{Path: w.Path, Value: v})
		}
	}
}

// readOverlays reads the VXLAN devices and their entries.
func (k *Handle) readOverlays(s *netstate.State) (Links, error) {
	on := make(Links)
	for _, name := range []string{reserved.Overlay, reserved.EncryptedOverlay} {
		link, err := k.Netlink.LinkByName(name)
		if errors.As(err, &netlink.LinkNotFoundError{}) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("look up device %s: %w", name, err)
		}
		a := link.Attrs()
		d := netstate.Device{MTU: a.MTU, Group: a.Group, Up: a.Flags&net.FlagUp != 0, NoARP: a.RawFlags&unix.IFF_NOARP != 0, HasMaster: a.MasterIndex != 0}
		copy(d.MAC[:], a.HardwareAddr)
		if v, ok := link.(*netlink.Vxlan); ok && !v.Learning {
			local, _ := netip.AddrFromSlice(v.SrcAddr)
			d.VNI, d.Port, d.Local = v.VxlanId, v.Port, local.Unmap()
		}
		s.Devices[name], on[name] = d, a.Index
		if err := k.readOverlay(s, name, link); err != nil {
			return nil, err
		}
	}
	return on, nil
}

func (k *Handle) readOverlay(s *netstate.State, name string, link netlink.Link) error {
	addrs, err := ListAddrs(k.Netlink, link)
	if err != nil {
		return fmt.Errorf("list addresses of %s: %w", name, err)
	}
	for _, a := range addrs {
		// Skip IPv6 link-local addresses, because the kernel creates them.
		if p := cidr.FromIPNet(a.IPNet); !p.Addr().IsLinkLocalUnicast() || p.Addr().Is4() {
			s.Addrs.Add(netstate.Addr{Dev: name, Addr: p})
		}
	}
	for _, family := range []int{unix.AF_INET, unix.AF_INET6, unix.AF_BRIDGE} {
		list, err := RetryDump(func() ([]netlink.Neigh, error) { return k.Netlink.NeighList(link.Attrs().Index, family) })
		if err != nil {
			return fmt.Errorf("list neighbours of %s: %w", name, err)
		}
		for _, n := range list {
			ip, ok := netip.AddrFromSlice(n.IP)
			if !ok || n.State&unix.NUD_PERMANENT == 0 {
				continue
			}
			var m reserved.MAC
			copy(m[:], n.HardwareAddr)
			if family == unix.AF_BRIDGE {
				s.FDB.Add(netstate.FDBEntry{Dev: name, MAC: m, To: ip.Unmap()})
			} else {
				s.Neighbors.Add(netstate.Neighbor{Dev: name, IP: ip.Unmap(), MAC: m})
			}
		}
	}
	return nil
}

// readRoutes reads our routes, except the routes to local tasks, which are created and deleted with
// their veths.
func (k *Handle) readRoutes(s *netstate.State, on Links) error {
	names := make(map[int]string)
	for name, index := range on {
		names[index] = name
	}
	list, err := ListRoutes(k)
	if err != nil {
		return err
	}
	for _, r := range list {
		dev, byOverlay := names[r.Link]
		switch {
		case r.Protocol != reserved.RouteProtocol:
		case r.Kind == unix.RTN_UNREACHABLE:
			s.Routes.Add(r.Route)
		case byOverlay:
			r.Dev = dev
			s.Routes.Add(r.Route)
		}
	}
	return nil
}
