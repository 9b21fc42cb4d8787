// Package tasknet attaches tasks to the overlay. It configures both ends of a task's veth and the
// routes in both directions, inspects them, and records the attached tasks in a [Registry].
package tasknet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/internal/host/kernelnet"
	"github.com/muster/muster/internal/host/sysctl"
)

// taskDevice is the name of a task's device in its network namespace.
const taskDevice = "eth0"

func deviceOf(t desired.Task) string { return cmp.Or(t.Device, taskDevice) }

// carrierTimeout is the timeout for both ends of a veth to come up. The kernel processes some
// carrier changes only once a second.
const carrierTimeout = 3 * time.Second

// Attach reconciles both ends of a task's veth from any starting state: missing, complete, or left
// by an interrupted attach.
func Attach(ctx context.Context, k *kernel.Handle, t desired.Task, routes []Route, netns string, mtu, group int) error {
	if len(desired.TaskAddrs(t)) == 0 {
		return fmt.Errorf("the task has no address: %w", errdefs.ErrInvalidArgument)
	}
	ns, err := os.Open(netns)
	if err != nil {
		return fmt.Errorf("open network namespace: %w", err)
	}
	defer ns.Close()
	k.IPv6 = k.IPv6 && mtu >= reserved.MinMTU6
	link, err := ensureVeth(k, t, ns, mtu)
	if err != nil {
		return err
	}
	if err := setUpHostEnd(k, link, t, group); err != nil {
		return err
	}
	inside := func(inner *kernel.Handle) error {
		inner.IPv6 = k.IPv6
		return setUpTask(inner, t, routes)
	}
	// Run every step even if one fails, so that a task that disabled one address family by sysctl can still use the
	// other family.
	return errors.Join(kernel.In(netns, inside), addHostRoutes(k, link, t), waitUp(ctx, k, link))
}

// ensureVeth returns the index of the host end of the task's veth. It creates the pair if it is
// missing or its peer is not in ns.
func ensureVeth(k *kernel.Handle, t desired.Task, ns *os.File, mtu int) (int, error) {
	name := reserved.TaskLink(t.ID)
	if link, err := k.Netlink.LinkByName(name); err == nil {
		if isIntact(link) && hasPeerIn(link, ns.Name(), deviceOf(t)) {
			return link.Attrs().Index, nil
		}
		if err := k.DeleteLink(name); err != nil {
			return 0, err
		}
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr = name, mtu, reserved.HostMAC().HardwareAddr()
	err := k.Netlink.LinkAdd(&netlink.Veth{
		LinkAttrs: attrs, PeerName: deviceOf(t), PeerNamespace: netlink.NsFd(ns.Fd()),
		PeerHardwareAddr: reserved.TaskMAC(desired.TaskAddrs(t)[0].Unmap()).HardwareAddr(), PeerMTU: uint32(mtu),
	})
	if err != nil {
		return 0, fmt.Errorf("add veth %s: %w", name, err)
	}
	link, err := k.Netlink.LinkByName(name)
	if err != nil {
		return 0, fmt.Errorf("look up veth %s: %w", name, err)
	}
	// The alias helps operators, and distinguishes our devices from others with a similar name.
	if err := k.Netlink.LinkSetAlias(link, t.ID); err != nil {
		return 0, fmt.Errorf("set the alias of veth %s: %w", name, err)
	}
	return link.Attrs().Index, nil
}

// isIntact reports whether the host's end of a veth still has the link attributes that
// the task's traffic depends on.
func isIntact(link netlink.Link) bool {
	a := link.Attrs()
	return slices.Equal(a.HardwareAddr, reserved.HostMAC().HardwareAddr()) && a.RawFlags&unix.IFF_NOARP == 0 && a.MasterIndex == 0
}

// hasPeerIn reports whether the other end of the veth is the task's device in
// the network namespace.
func hasPeerIn(link netlink.Link, netns, device string) bool {
	found := false
	err := kernel.In(netns, func(inner *kernel.Handle) error {
		dev, err := inner.Netlink.LinkByName(device)
		if err != nil {
			return err
		}
		found = dev.Type() == "veth" && dev.Attrs().ParentIndex == link.Attrs().Index && dev.Attrs().Index == link.Attrs().ParentIndex
		return nil
	})
	return err == nil && found
}

// setUpTask configures the task's end. The gateway's MAC address is static, so that nothing depends
// on ARP or neighbor discovery and their timers.
func setUpTask(k *kernel.Handle, t desired.Task, routes []Route) error {
	lo, err := k.Netlink.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("look up the task's interface lo: %w", err)
	}
	dev, err := k.Netlink.LinkByName(deviceOf(t))
	if err != nil {
		return fmt.Errorf("look up the task's interface %s: %w", deviceOf(t), err)
	}
	for _, l := range []netlink.Link{lo, dev} {
		if err := k.Netlink.LinkSetUp(l); err != nil {
			return fmt.Errorf("bring up the task's interface %s: %w", l.Attrs().Name, err)
		}
	}
	return errors.Join(kernel.TryAll(addOrder(t), func(a netip.Addr) error {
		a = a.Unmap()
		if a.Is6() && !k.IPv6 {
			return nil
		}
		if err := k.Netlink.AddrReplace(dev, kernel.StaticAddr(a.AsSlice(), a.BitLen())); err != nil {
			return fmt.Errorf("add address %s to the task: %w", a, err)
		}
		gw := reserved.Gateway4()
		if a.Is6() {
			gw = reserved.Gateway6()
		}
		if err := k.Netlink.NeighSet(netstate.Neighbor{IP: gw, MAC: reserved.HostMAC()}.Netlink(dev.Attrs().Index)); err != nil {
			return fmt.Errorf("add the task's gateway %s: %w", gw, err)
		}
		return nil
	}), kernel.TryAll(routes, func(w Route) error {
		if w.src.Is6() && !k.IPv6 {
			return nil
		}
		if err := k.Netlink.RouteReplace(w.netlink(dev.Attrs())); err != nil {
			return fmt.Errorf("add the task's route to %s: %w", w.dst, err)
		}
		return nil
	}))
}

// addOrder returns a task's addresses in the order in which they are added to its device. The kernel must list the
// ingress address last: clustered applications announce the device's first address to their peers, and no peer can
// reach the ingress address. The kernel lists IPv4 addresses oldest first, and IPv6 addresses newest first.
func addOrder(t desired.Task) []netip.Addr {
	if t.Device == "" && len(t.Attachments) > 1 {
		t.Attachments = slices.Concat(t.Attachments[1:], t.Attachments[:1])
	}
	var v4, v6 []netip.Addr
	for _, a := range desired.TaskAddrs(t) {
		if a.Unmap().Is4() {
			v4 = append(v4, a)
		} else {
			v6 = slices.Insert(v6, 0, a)
		}
	}
	return append(v4, v6...)
}

// DeviceGroup returns the device group of the task's veth. The nftables rules use the group to decide whether the task
// may connect to its node. A set of allowed addresses would be unsafe: an entry could outlive its task and grant access
// to the next task with that address. In contrast, the group membership is deleted with the veth.
func DeviceGroup(t desired.Task, networks []desired.Network) int {
	for _, n := range networks {
		if n.HostAccess && slices.ContainsFunc(t.Attachments, func(a desired.Attachment) bool { return a.Network == n.ID }) {
			return reserved.HostAccessGroup
		}
	}
	return 0
}

// setUpHostEnd sets up the host's end, in a device group: see DeviceGroup.
func setUpHostEnd(k *kernel.Handle, index int, t desired.Task, group int) error {
	name := reserved.TaskLink(t.ID)
	if err := writeSysctls(k, name); err != nil {
		return err
	}
	dev := &netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: index, Name: name}}
	if err := k.Netlink.LinkSetGroup(dev, group); err != nil {
		return fmt.Errorf("set the group of %s: %w", name, err)
	}
	if err := k.Netlink.LinkSetUp(dev); err != nil {
		return fmt.Errorf("set %s up: %w", name, err)
	}
	return nil
}

// waitUp waits until the host end of the veth can transmit. The host end was brought up before the task's end, so the
// kernel enables transmission asynchronously, in a separate work item, and drops packets until then. Since Linux 6.8,
// querying the link makes the kernel run that work item immediately.
func waitUp(ctx context.Context, k *kernel.Handle, index int) error {
	ctx, cancel := context.WithTimeout(ctx, carrierTimeout)
	defer cancel()
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	for {
		link, err := k.Netlink.LinkByIndex(index)
		if err != nil {
			return fmt.Errorf("look up the host's end of the veth: %w", err)
		}
		if link.Attrs().OperState == netlink.OperUp {
			return nil
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return fmt.Errorf("wait for the host's end %s of the veth to come up: %w", link.Attrs().Name, ctx.Err())
		}
	}
}

// addHostRoutes adds the host end's addresses and the routes to the task.
func addHostRoutes(k *kernel.Handle, index int, t desired.Task) error {
	name := reserved.TaskLink(t.ID)
	dev := &netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: index, Name: name}}
	return kernel.TryAll(desired.TaskAddrs(t), func(a netip.Addr) error {
		a = a.Unmap()
		if a.Is6() && !k.IPv6 {
			return nil
		}
		gw, bits := reserved.Gateway4(), 32
		if a.Is6() {
			gw, bits = reserved.Gateway6(), 64
		}
		if err := k.Netlink.AddrReplace(dev, kernel.StaticAddr(gw.AsSlice(), bits)); err != nil {
			return fmt.Errorf("add address %s to %s: %w", gw, name, err)
		}
		if err := k.Netlink.NeighSet(netstate.Neighbor{IP: a, MAC: reserved.TaskMAC(desired.TaskAddrs(t)[0].Unmap())}.Netlink(index)); err != nil {
			return fmt.Errorf("add neighbour %s: %w", a, err)
		}
		if err := k.Netlink.RouteReplace(hostRoute(a, index)); err != nil {
			return fmt.Errorf("add route to %s: %w", a, err)
		}
		return nil
	})
}

// RemoveOldAddrs handles a running task that has left some networks. It removes the task's addresses in those networks,
// and the routes to the addresses. The kernel itself deletes the routes that use a removed address as their source.
func RemoveOldAddrs(k *kernel.Handle, before, now desired.Task, netns string) error {
	left := slices.DeleteFunc(desired.TaskAddrs(before), func(a netip.Addr) bool {
		return slices.Contains(desired.TaskAddrs(now), a) || a.Unmap().Is6() && !k.IPv6
	})
	if len(left) == 0 {
		return nil
	}
	link, err := k.Netlink.LinkByName(reserved.TaskLink(now.ID))
	if err != nil {
		return fmt.Errorf("look up %s: %w", reserved.TaskLink(now.ID), err)
	}
	return errors.Join(kernel.TryAll(left, func(a netip.Addr) error {
		return kernel.DeleteError("route", a, k.Netlink.RouteDel(hostRoute(a.Unmap(), link.Attrs().Index)))
	}), kernel.In(netns, func(inner *kernel.Handle) error {
		dev, err := inner.Netlink.LinkByName(taskDevice)
		if err != nil {
			return fmt.Errorf("look up the task's interface %s: %w", taskDevice, err)
		}
		return kernel.TryAll(left, func(a netip.Addr) error {
			a = a.Unmap()
			return kernel.DeleteError("address", a, inner.Netlink.AddrDel(dev, kernel.StaticAddr(a.AsSlice(), a.BitLen())))
		})
	}))
}

// hostRoute returns the route to a task on this node.
func hostRoute(a netip.Addr, link int) *netlink.Route {
	r := &netlink.Route{Dst: cidr.IPNet(cidr.Host(a)), LinkIndex: link, Table: unix.RT_TABLE_MAIN, Protocol: reserved.RouteProtocol, Family: unix.AF_INET6}
	if a.Is4() {
		r.Family, r.Scope = unix.AF_INET, netlink.SCOPE_LINK
	}
	return r
}

// writeSysctls sets up the host's end of a veth.
func writeSysctls(k *kernel.Handle, name string) error {
	for _, s := range hostEndSysctls(name, k.IPv6) {
		if err := sysctl.Write(s.Path, s.Value); err != nil {
			return err
		}
	}
	return nil
}

// hostEndSysctls returns the sysctls for the host end of a veth, independent of the node's defaults. The device
// forwards, carries replies to processes that connected to 127.0.0.1, and generates no IPv6 addresses. Task replies are
// routed by mark, so strict reverse-path filtering would drop them if net.ipv4.conf.all.src_valid_mark is set. The
// filter is therefore relaxed. This is safe, because ruleset's antiSpoofing checks source addresses.
func hostEndSysctls(name string, ipv6 bool) []sysctl.Setting {
	v4, v6 := "net/ipv4/conf/"+name+"/", "net/ipv6/conf/"+name+"/"
	all, _ := sysctl.Read(sysctl.RPFilterAll) // if the read fails, assume that the filter is not strict
	list := []sysctl.Setting{{Path: v4 + "forwarding", Value: "1"}, {Path: v4 + "rp_filter", Value: sysctl.LooseRPFilter(all == "1")}, {Path: v4 + "route_localnet", Value: "1"}}
	if ipv6 {
		list = append(list, sysctl.Setting{Path: v6 + "disable_ipv6", Value: "0"}, sysctl.Setting{Path: v6 + "addr_gen_mode", Value: "1"},
			sysctl.Setting{Path: v6 + "accept_ra", Value: "0"}, sysctl.Setting{Path: v6 + "forwarding", Value: "1"})
	} else if _, err := sysctl.Read(v6 + "disable_ipv6"); err == nil && len(kernelnet.MissingForIPv6()) > 0 {
		// No table would filter the task's IPv6 packets.
		list = append(list, sysctl.Setting{Path: v6 + "disable_ipv6", Value: "1"})
	}
	return list
}
