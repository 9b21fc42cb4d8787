package kernel

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/host/sysctl"
)

// Apply changes the kernel from the current state (have) to the desired state (want). The tables argument has the
// nftables differences between the two states. Apply adds before it deletes, so that an entry in both states is never
// missing. It returns the VXLAN devices. The result is nil if the device that carries published ports is missing.
//
// Failures are isolated: if the kernel rejects something for one family or one address, the rest is
// still applied.
func (k *Handle) Apply(have, want *netstate.State, tables netstate.TableChanges) (on Links, err error) {
	// Apply the conntrack zone rules first. If a connection started without its conntrack zone, the kernel would no
	// longer find the connection's entry after the zone rule was added.
	if err := applyTables(ruleset.Zones, want, tables); err != nil {
		return nil, err
	}
	on, err = k.applyDevices(have, want)
	if on[reserved.Overlay] == 0 {
		return nil, err
	}
	return on, errors.Join(
		err,
		k.applySysctls(have, want),
		k.applyOverlays(on, have, want),
		k.applyRouting(on, have, want),
		applyTables(ruleset.Mesh, want, tables),
		k.deleteStale(on, have, want),
	)
}

// TryAll calls f for every element, even after a failure, and returns the first error. The other errors are discarded,
// because there may be thousands of the same kind.
func TryAll[T any](list []T, f func(T) error) (first error) {
	for _, v := range list {
		if err := f(v); err != nil && first == nil {
			first = err
		}
	}
	return first
}

// applyRouting adds routes and routing rules.
func (k *Handle) applyRouting(on Links, have, want *netstate.State) error {
	return errors.Join(
		TryAll(want.Routes.Minus(have.Routes), func(r netstate.Route) error {
			if err := k.Netlink.RouteReplace(r.Netlink(on[r.Dev])); err != nil {
				return fmt.Errorf("add route %s: %w", r, err)
			}
			return nil
		}),
		TryAll(want.Rules.Minus(have.Rules), k.addRule),
	)
}

// applyTables applies the changes to the tables with the given name.
func applyTables(name string, want *netstate.State, tables netstate.TableChanges) error {
	return TryAll(slices.Collect(maps.Keys(want.Tables)), func(id ruleset.ID) error {
		if id.Name != name {
			return nil
		}
		return ruleset.Apply(tables[id], want.Tables[id])
	})
}

// deleteStale deletes the entries that are in the current state (have) but not in the desired state (want). It ignores
// entries that are already gone.
func (k *Handle) deleteStale(on Links, have, want *netstate.State) error {
	return errors.Join(
		TryAll(have.Rules.Minus(want.Rules), k.deleteRule),
		TryAll(staleRoutes(have, want), func(r netstate.Route) error {
			return DeleteError("route", r, k.Netlink.RouteDel(r.Netlink(on[r.Dev])))
		}),
		TryAll(have.Neighbors.Minus(want.Neighbors), func(n netstate.Neighbor) error {
			if isReplaced(n, want.Neighbors) {
				return nil
			}
			return DeleteError("neighbour", n, k.Netlink.NeighDel(n.Netlink(on[n.Dev])))
		}),
		TryAll(have.FDB.Minus(want.FDB), func(f netstate.FDBEntry) error {
			return DeleteError("forwarding entry", f, k.Netlink.NeighDel(f.Netlink(on[f.Dev])))
		}),
		TryAll(have.Addrs.Minus(want.Addrs), func(a netstate.Addr) error {
			return DeleteError("address", a, k.Netlink.AddrDel(on.link(a.Dev), &netlink.Addr{IPNet: cidr.IPNet(a.Addr)}))
		}),
	)
}

// DeleteError wraps the error of a deletion. It returns nil if the deletion succeeded or the entry was already gone.
func DeleteError(kind string, which fmt.Stringer, err error) error {
	if err == nil || isGone(err) {
		return nil
	}
	return fmt.Errorf("delete %s %s: %w", kind, which, err)
}

// staleRoutes returns the routes to delete. It omits a route if a new route has the same destination and table, because
// adding the new route has already replaced the old route.
func staleRoutes(have, want *netstate.State) (routes []netstate.Route) {
	replacing := make(set.Set[netstate.Route])
	for r := range want.Routes {
		if r.Via.IsValid() {
			replacing.Add(netstate.Route{Dst: r.Dst, Table: r.Table})
		}
	}
	for _, r := range have.Routes.Minus(want.Routes) {
		if _, ok := replacing[netstate.Route{Dst: r.Dst, Table: r.Table}]; !ok || !r.Via.IsValid() {
			routes = append(routes, r)
		}
	}
	return routes
}

func isReplaced(n netstate.Neighbor, want set.Set[netstate.Neighbor]) bool {
	for w := range want {
		if w.IP == n.IP && w.Dev == n.Dev {
			return true
		}
	}
	return false
}

func isGone(err error) bool {
	return errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV)
}

// applyDevices reconciles the VXLAN devices and returns them. A failure on one device does not
// affect the others.
func (k *Handle) applyDevices(have, want *netstate.State) (Links, error) {
	on := make(Links)
	var errs []error
	for name := range have.Devices {
		if _, stays := want.Devices[name]; !stays {
			if err := k.DeleteLink(name); err != nil {
				errs = append(errs, err)
			}
			have.DropDevice(name)
		}
	}
	for name := range want.Devices {
		index, err := k.applyDevice(name, have, want)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		on[name] = index
	}
	return on, errors.Join(errs...)
}

// applyDevice reconciles a VXLAN device and returns its index. If an immutable attribute differs, applyDevice recreates
// the device and removes the device's entries from the current state (have).
func (k *Handle) applyDevice(name string, have, want *netstate.State) (int, error) {
	h, w := have.Devices[name], want.Devices[name]
	if same := h; h != (netstate.Device{}) {
		same.MTU, same.Up, same.MAC, same.Group = w.MTU, w.Up, w.MAC, w.Group
		if same != w {
			if err := k.DeleteLink(name); err != nil {
				return 0, err
			}
			have.DropDevice(name)
			h = netstate.Device{}
		}
	}
	if h == (netstate.Device{}) {
		if err := k.addDevice(name, w); err != nil {
			return 0, err
		}
		h = w
		h.Up = false
	}
	link, err := k.Netlink.LinkByName(name)
	if err != nil {
		return 0, fmt.Errorf("look up device %s: %w", name, err)
	}
	if h.MAC != w.MAC {
		if err := k.Netlink.LinkSetHardwareAddr(link, w.MAC.HardwareAddr()); err != nil {
			return 0, fmt.Errorf("set link address of %s: %w", name, err)
		}
	}
	if h.MTU != w.MTU {
		if err := k.Netlink.LinkSetMTU(link, w.MTU); err != nil {
			return 0, fmt.Errorf("set MTU of %s to %d: %w", name, w.MTU, err)
		}
	}
	if h.Group != w.Group {
		if err := k.Netlink.LinkSetGroup(link, int(w.Group)); err != nil {
			return 0, fmt.Errorf("set group of %s to %d: %w", name, w.Group, err)
		}
	}
	if !h.Up {
		if err := k.Netlink.LinkSetUp(link); err != nil {
			return 0, fmt.Errorf("set %s up: %w", name, err)
		}
		have.DropDevice(name) // the kernel drops routes and neighbors of a down device
	}
	return link.Attrs().Index, nil
}

// addDevice creates a VXLAN device in the down state.
func (k *Handle) addDevice(name string, w netstate.Device) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr, attrs.Group = name, w.MTU, w.MAC.HardwareAddr(), w.Group
	err := k.Netlink.LinkAdd(&netlink.Vxlan{LinkAttrs: attrs, VxlanId: w.VNI, Port: w.Port, SrcAddr: w.Local.AsSlice(), Learning: false})
	if err != nil {
		return fmt.Errorf("add device %s: %w", name, err)
	}
	if !k.IPv6 {
		return nil
	}
	// No link-local address: this device does not use neighbor discovery.
	for path, v := range map[string]string{"disable_ipv6": "0", "addr_gen_mode": "1", "accept_dad": "0"} {
		if err := sysctl.Write("net/ipv6/conf/"+name+"/"+path, v); err != nil {
			return err
		}
	}
	return nil
}

func (k *Handle) applySysctls(have, want *netstate.State) error {
	return TryAll(want.Sysctls.Minus(have.Sysctls), func(s sysctl.Setting) error {
		if strings.HasPrefix(s.Path, "net/ipv6/") && strings.HasSuffix(s.Path, "/forwarding") {
			if err := sysctl.KeepRouterAdvertisements(); err != nil {
				return err
			}
		}
		return s.Apply()
	})
}

// applyOverlays adds addresses, neighbors and forwarding entries.
func (k *Handle) applyOverlays(on Links, have, want *netstate.State) error {
	return errors.Join(
		TryAll(want.Addrs.Minus(have.Addrs), func(a netstate.Addr) error {
			if err := k.Netlink.AddrReplace(on.link(a.Dev), StaticAddr(cidr.IPNet(a.Addr).IP, a.Addr.Bits())); err != nil {
				return fmt.Errorf("add address %s: %w", a, err)
			}
			return nil
		}),
		TryAll(want.Neighbors.Minus(have.Neighbors), func(n netstate.Neighbor) error {
			if err := k.Netlink.NeighSet(n.Netlink(on[n.Dev])); err != nil {
				return fmt.Errorf("add neighbour %s: %w", n, err)
			}
			return nil
		}),
		TryAll(want.FDB.Minus(have.FDB), func(f netstate.FDBEntry) error {
			if err := k.Netlink.NeighSet(f.Netlink(on[f.Dev])); err != nil {
				return fmt.Errorf("add forwarding entry %s: %w", f, err)
			}
			return nil
		}),
	)
}
