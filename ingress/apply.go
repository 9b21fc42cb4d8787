package ingress

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/ruleset"
)

// apply changes the kernel from the current state have to want. tables has the differences between
// their nftables tables. It adds before it deletes, so that entries that remain are never missing.
// It returns the VXLAN devices, or nil if even the device for published ports is missing.
//
// Failures are isolated: if the kernel rejects something for one family or one address, the rest is
// still applied.
func (k *kernel) apply(have, want *state, tables tableChanges) (on links, err error) {
	// A connection that started without a conntrack zone would not be found in the zone later.
	if err := applyTables(ruleset.Zones, want, tables); err != nil {
		return nil, err
	}
	on, err = k.applyDevices(have, want)
	if on[Overlay] == 0 {
		return nil, err
	}
	return on, errors.Join(
		err,
		k.applySysctls(have, want),
		k.applyOverlays(on, have, want),
		k.applyRouting(on, have, want),
		applyTables(ruleset.Mesh, want, tables),
		k.takeAway(on, have, want),
	)
}

// each calls f for every element, even after a failure, and returns the first error. One error is
// enough to represent thousands of the same kind.
func each[T any](list []T, f func(T) error) (first error) {
	for _, v := range list {
		if err := f(v); err != nil && first == nil {
			first = err
		}
	}
	return first
}

// applyRouting adds routes and routing rules.
func (k *kernel) applyRouting(on links, have, want *state) error {
	return errors.Join(
		each(want.routes.minus(have.routes), func(r route) error {
			if err := k.nl.RouteReplace(r.netlink(on[r.dev])); err != nil {
				return fmt.Errorf("add route %s: %w", r, err)
			}
			return nil
		}),
		each(want.rules.minus(have.rules), func(p policy) error {
			if err := k.nl.RuleAdd(p.netlink()); err != nil && !errors.Is(err, unix.EEXIST) {
				return fmt.Errorf("add routing rule %s: %w", p, err)
			}
			return nil
		}),
	)
}

// applyTables applies the changes to the tables with the given name.
func applyTables(name string, want *state, tables tableChanges) error {
	return each(slices.Collect(maps.Keys(want.tables)), func(id ruleset.ID) error {
		if id.Name != name {
			return nil
		}
		return ruleset.Apply(tables[id], want.tables[id])
	})
}

// takeAway deletes the entries that are in have but not in want. It ignores entries that are
// already gone.
func (k *kernel) takeAway(on links, have, want *state) error {
	return errors.Join(
		each(have.rules.minus(want.rules), func(p policy) error {
			return deleted("routing rule", p, k.nl.RuleDel(p.netlink()))
		}),
		each(superfluous(have, want), func(r route) error {
			return deleted("route", r, k.nl.RouteDel(r.netlink(on[r.dev])))
		}),
		each(have.neighs.minus(want.neighs), func(n neigh) error {
			if replaced(n, want.neighs) {
				return nil
			}
			return deleted("neighbour", n, k.nl.NeighDel(n.netlink(on[n.dev])))
		}),
		each(have.frames.minus(want.frames), func(f frame) error {
			return deleted("forwarding entry", f, k.nl.NeighDel(f.netlink(on[f.dev])))
		}),
		each(have.addrs.minus(want.addrs), func(a ownAddr) error {
			return deleted("address", a, k.nl.AddrDel(on.of(a.dev), &netlink.Addr{IPNet: ipNet(a.addr)}))
		}),
	)
}

// deleted wraps the error of a deletion.
func deleted(what string, which fmt.Stringer, err error) error {
	if err == nil || gone(err) {
		return nil
	}
	return fmt.Errorf("delete %s %s: %w", what, which, err)
}

// superfluous returns the routes to delete. It omits replaced routes, which are already gone: the
// kernel keys routes by destination and table.
func superfluous(have, want *state) (routes []route) {
	replacing := make(set[route])
	for r := range want.routes {
		if r.via.IsValid() {
			replacing.add(route{dst: r.dst, table: r.table})
		}
	}
	for _, r := range have.routes.minus(want.routes) {
		if _, ok := replacing[route{dst: r.dst, table: r.table}]; !ok || !r.via.IsValid() {
			routes = append(routes, r)
		}
	}
	return routes
}

func replaced(n neigh, want set[neigh]) bool {
	for w := range want {
		if w.ip == n.ip && w.dev == n.dev {
			return true
		}
	}
	return false
}

func gone(err error) bool {
	return errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV)
}

// applyDevices reconciles the VXLAN devices and returns them. A failure on one device does not
// affect the others.
func (k *kernel) applyDevices(have, want *state) (links, error) {
	on := make(links)
	var errs []error
	for name := range have.overlays {
		if _, stays := want.overlays[name]; !stays {
			if err := k.deleteLink(name); err != nil {
				errs = append(errs, err)
			}
			have.forgetDevice(name)
		}
	}
	for name := range want.overlays {
		index, err := k.applyDevice(name, have, want)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		on[name] = index
	}
	return on, errors.Join(errs...)
}

// applyDevice reconciles a VXLAN device and returns its index. If an immutable attribute differs,
// it recreates the device and removes the device's entries from have.
func (k *kernel) applyDevice(name string, have, want *state) (int, error) {
	h, w := have.overlays[name], want.overlays[name]
	if same := h; h != (device{}) {
		same.mtu, same.up, same.mac, same.group = w.mtu, w.up, w.mac, w.group
		if same != w {
			if err := k.deleteLink(name); err != nil {
				return 0, err
			}
			have.forgetDevice(name)
			h = device{}
		}
	}
	if h == (device{}) {
		if err := addDevice(k, name, w); err != nil {
			return 0, err
		}
		h = w
		h.up = false
	}
	link, err := k.nl.LinkByName(name)
	if err != nil {
		return 0, fmt.Errorf("look at device %s: %w", name, err)
	}
	if h.mac != w.mac {
		if err := k.nl.LinkSetHardwareAddr(link, w.mac.addr()); err != nil {
			return 0, fmt.Errorf("set link address of %s: %w", name, err)
		}
	}
	if h.mtu != w.mtu {
		if err := k.nl.LinkSetMTU(link, w.mtu); err != nil {
			return 0, fmt.Errorf("set MTU of %s to %d: %w", name, w.mtu, err)
		}
	}
	if h.group != w.group {
		if err := k.nl.LinkSetGroup(link, int(w.group)); err != nil {
			return 0, fmt.Errorf("set group of %s to %d: %w", name, w.group, err)
		}
	}
	if !h.up {
		if err := k.nl.LinkSetUp(link); err != nil {
			return 0, fmt.Errorf("set %s up: %w", name, err)
		}
		have.forgetDevice(name) // the kernel drops routes and neighbors of a down device
	}
	return link.Attrs().Index, nil
}

// addDevice creates a VXLAN device in the down state.
func addDevice(k *kernel, name string, w device) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr, attrs.Group = name, w.mtu, w.mac.addr(), w.group
	err := k.nl.LinkAdd(&netlink.Vxlan{LinkAttrs: attrs, VxlanId: w.vni, Port: w.port, SrcAddr: w.local.AsSlice(), Learning: false})
	if err != nil {
		return fmt.Errorf("add device %s: %w", name, err)
	}
	if !k.ipv6 {
		return nil
	}
	// No link-local address: this device does not use neighbor discovery.
	for path, v := range map[string]string{"disable_ipv6": "0", "addr_gen_mode": "1", "accept_dad": "0"} {
		if err := writeSysctl("net/ipv6/conf/"+name+"/"+path, v); err != nil {
			return err
		}
	}
	return nil
}

func (k *kernel) applySysctls(have, want *state) error {
	return each(want.sysctls.minus(have.sysctls), func(s setting) error {
		if strings.HasPrefix(s.path, "net/ipv6/") && strings.HasSuffix(s.path, "/forwarding") {
			if err := keepRouterAdvertisements(); err != nil {
				return err
			}
		}
		return writeSysctl(s.path, s.value)
	})
}

// keepRouterAdvertisements lets devices that learn IPv6 routes from router advertisements continue
// to do so. By default, the kernel ignores them once forwarding is enabled.
func keepRouterAdvertisements() error {
	devices, err := os.ReadDir("/proc/sys/net/ipv6/conf")
	if err != nil {
		return fmt.Errorf("list IPv6 devices: %w", err)
	}
	for _, d := range devices {
		path := "net/ipv6/conf/" + d.Name() + "/accept_ra"
		if v, err := readSysctl(path); err != nil || v != "1" || d.Name() == "all" || d.Name() == "lo" {
			continue
		}
		if err := writeSysctl(path, "2"); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
