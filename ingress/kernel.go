package ingress

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/dump"
	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/sysctl"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
)

// kernel reads and writes the network state of the calling thread's network namespace.
type kernel struct {
	nl   *netlink.Handle
	ipv6 bool // the kernel and the overlay devices support IPv6
	// routes caches all routes as of the first lookup; see routesOf.
	routes []listedRoute
}

// openKernel returns a handle for the network namespace of the calling thread.
func openKernel() (*kernel, error) {
	nl, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	_, err = os.Stat("/proc/sys/net/ipv6")
	return &kernel{nl: nl, ipv6: err == nil}, nil
}

// close releases the netlink socket.
func (k *kernel) close() { k.nl.Close() }

// inKernel calls f with a handle for the network namespace at the path netns, or for the process's
// namespace if netns is empty.
func inKernel(netns string, f func(*kernel) error) error {
	return namespace.In(netns, func() error {
		k, err := openKernel()
		if err != nil {
			return err
		}
		defer k.close()
		return f(k)
	})
}

// whole retries a netlink dump until it is consistent. The kernel flags a dump that may be missing
// entries (NLM_F_DUMP_INTR), which is common on a node with task churn.
func whole[T any](list func() ([]T, error)) (all []T, err error) {
	for range 10 {
		if all, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			return all, err
		}
	}
	return nil, err
}

// addrsOf lists the addresses of a device, or of all if link is nil.
func addrsOf(nl *netlink.Handle, link netlink.Link) ([]netlink.Addr, error) {
	return whole(func() ([]netlink.Addr, error) { return nl.AddrList(link, netlink.FAMILY_ALL) })
}

// ethernetMTU is the MTU that is assumed for a data path on the loopback device.
const ethernetMTU = 1500

// underlay returns the device that has the address.
func (k *kernel) underlay(a netip.Addr) (*netlink.LinkAttrs, error) {
	addrs, err := addrsOf(k.nl, nil)
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	for _, have := range addrs {
		if got, ok := netip.AddrFromSlice(have.IP); ok && got.Unmap() == a.Unmap() {
			link, err := k.nl.LinkByIndex(have.LinkIndex)
			if err != nil {
				return nil, fmt.Errorf("look at the device of %s: %w", a, err)
			}
			dev := link.Attrs()
			if a.IsLoopback() {
				// Tasks keep their MTU when the node moves to a real device, and they reach
				// the outside through one.
				dev.MTU = min(dev.MTU, ethernetMTU)
			}
			return dev, nil
		}
	}
	return nil, fmt.Errorf("data-path address %s is on no device of this node: if the machine has another one now, \"muster swarm move\" on it tells the cluster: %w", a, errdefs.ErrFailedPrecondition)
}

// read returns the kernel state that muster owns. It reads only the sysctls in want.
func (k *kernel) read(want *netstate.State) (*netstate.State, error) {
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

// matches reports whether the devices, addresses, routes, rules and sysctls equal those in known.
// It returns false if they cannot be read.
func (k *kernel) matches(known *netstate.State) bool {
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
		if v, err := sysctl.Read(w.Path); err == nil {
			s.Sysctls.Add(sysctl.Setting{Path: w.Path, Value: v})
		}
	}
}

// readOverlays reads the VXLAN devices and their entries.
func (k *kernel) readOverlays(s *netstate.State) (links, error) {
	on := make(links)
	for _, name := range []string{Overlay, EncryptedOverlay} {
		link, err := k.nl.LinkByName(name)
		if errors.As(err, &netlink.LinkNotFoundError{}) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("look at device %s: %w", name, err)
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

func (k *kernel) readOverlay(s *netstate.State, name string, link netlink.Link) error {
	addrs, err := addrsOf(k.nl, link)
	if err != nil {
		return fmt.Errorf("list addresses of %s: %w", name, err)
	}
	for _, a := range addrs {
		if p := cidr.FromIPNet(a.IPNet); !p.Addr().IsLinkLocalUnicast() || p.Addr().Is4() { // the kernel creates IPv6 link-local addresses
			s.Addrs.Add(netstate.Addr{Dev: name, Addr: p})
		}
	}
	for _, family := range []int{unix.AF_INET, unix.AF_INET6, unix.AF_BRIDGE} {
		list, err := whole(func() ([]netlink.Neigh, error) { return k.nl.NeighList(link.Attrs().Index, family) })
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

// listedRoute is a route from a kernel dump, regardless of its owner.
type listedRoute struct {
	netstate.Route
	link           int // 0 for a multipath route
	protocol, kind uint8
}

// routesOf lists the routes of all tables. It caches them for one pass, because there is a route
// for every task in the cluster.
func routesOf(k *kernel) ([]listedRoute, error) {
	if k.routes != nil {
		return k.routes, nil
	}
	list, err := whole(listRoutes)
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	k.routes = list
	return list, nil
}

func listRoutes() (list []listedRoute, err error) {
	c, err := dump.Dial(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	interrupted, err := c.Each(unix.RTM_GETROUTE, make([]byte, unix.SizeofRtMsg), func(_ uint16, data []byte) {
		if r, ok := parseRoute(data); ok {
			list = append(list, r)
		}
	})
	if interrupted && err == nil {
		err = netlink.ErrDumpInterrupted
	}
	return list, err
}

// parseRoute parses a route message. ok is false if the route is neither IPv4 nor IPv6, or is a
// cached clone of another route.
func parseRoute(data []byte) (r listedRoute, ok bool) {
	if len(data) < unix.SizeofRtMsg || binary.NativeEndian.Uint32(data[8:])&unix.RTM_F_CLONED != 0 { // rtm_flags
		return r, false
	}
	var dst netip.Addr
	switch data[0] { // rtm_family
	case unix.AF_INET:
		dst = netip.IPv4Unspecified()
	case unix.AF_INET6:
		dst = netip.IPv6Unspecified()
	default:
		return r, false
	}
	r.Table, r.protocol, r.kind = uint32(data[4]), data[5], data[7] // rtm_table, rtm_protocol, rtm_type
	for a, rest, more := dump.Next(data[unix.SizeofRtMsg:]); more; a, rest, more = dump.Next(rest) {
		switch a.Kind {
		case unix.RTA_DST:
			dst, _ = netip.AddrFromSlice(a.Data)
		case unix.RTA_GATEWAY:
			r.Via, _ = netip.AddrFromSlice(a.Data)
		case unix.RTA_TABLE:
			r.Table = number(a.Data)
		case unix.RTA_OIF:
			r.link = int(number(a.Data))
		case unix.RTA_METRICS:
			r.MTU = mtuOf(a.Data)
		}
	}
	r.Dst = netip.PrefixFrom(dst, int(data[1])) // rtm_dst_len
	return r, r.Dst.IsValid()
}

// mtuOf returns the MTU among the metrics of a route, 0 if there is none.
func mtuOf(metrics []byte) int {
	for a, rest, more := dump.Next(metrics); more; a, rest, more = dump.Next(rest) {
		if a.Kind == unix.RTAX_MTU {
			return int(number(a.Data))
		}
	}
	return 0
}

func number(b []byte) uint32 {
	if len(b) != 4 {
		return 0
	}
	return binary.NativeEndian.Uint32(b)
}

// readRoutes reads our routes, except the routes to local tasks, which are created and deleted with
// their veths.
func (k *kernel) readRoutes(s *netstate.State, on links) error {
	names := make(map[int]string)
	for name, index := range on {
		names[index] = name
	}
	list, err := routesOf(k)
	if err != nil {
		return err
	}
	for _, r := range list {
		dev, byOverlay := names[r.link]
		switch {
		case r.protocol != reserved.RouteProtocol:
		case r.kind == unix.RTN_UNREACHABLE:
			s.Routes.Add(r.Route)
		case byOverlay:
			r.Dev = dev
			s.Routes.Add(r.Route)
		}
	}
	return nil
}

func (k *kernel) readRules(s *netstate.State) error {
	for _, family := range k.families() {
		list, err := whole(func() ([]netlink.Rule, error) { return k.nl.RuleListFiltered(family, nil, 0) })
		if err != nil {
			return fmt.Errorf("list routing rules: %w", err)
		}
		for _, r := range list {
			if r.Protocol != reserved.RouteProtocol {
				continue
			}
			p := netstate.Rule{V6: family == unix.AF_INET6, Priority: r.Priority, Invert: r.Invert, Mark: r.Mark}
			if r.Mask != nil {
				p.Mask = *r.Mask
			}
			if r.Goto > 0 {
				p.GoTo = r.Goto
			} else if r.Table > 0 {
				p.Table = uint32(r.Table)
			}
			s.Rules.Add(p)
		}
	}
	return nil
}

func (k *kernel) families() []int {
	if k.ipv6 {
		return []int{unix.AF_INET, unix.AF_INET6}
	}
	return []int{unix.AF_INET}
}
