package ingress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/sysctl"
	"github.com/muster/muster/ingress/namespace"
)

// taskDevice is the name of a task's device in its network namespace.
const taskDevice = "eth0"

// overlayTimeout limits how long an attach waits for the overlay to exist.
const overlayTimeout = 10 * time.Second

// carrierTimeout limits how long both ends of a veth may take to come up. The kernel processes some
// carrier changes only once a second.
const carrierTimeout = 3 * time.Second

// CreateNetns creates a task's network namespace and returns its path. It is idempotent.
func (p *Plane) CreateNetns(taskID string) (path string, err error) {
	path = p.netns(taskID)
	return path, namespace.Create(path)
}

// AdoptNetns assigns the network namespace at path to a task that is not attached yet.
func AdoptNetns(p *Plane, taskID, path string) error { return namespace.Adopt(p.netns(taskID), path) }

// DeleteNetns releases a task's network namespace, which is destroyed when its last process exits.
// It does nothing if there is none.
func (p *Plane) DeleteNetns(taskID string) error { return namespace.Delete(p.netns(taskID)) }

// Netns lists the tasks that have a network namespace, sorted by ID.
func (p *Plane) Netns() (taskIDs []string, err error) {
	entries, err := os.ReadDir(p.cfg.TaskDir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("list network namespaces: %w", err)
	}
	for _, e := range entries {
		taskIDs = append(taskIDs, e.Name())
	}
	return taskIDs, nil
}

// netns is the path of a task's network namespace.
func (p *Plane) netns(taskID string) string { return filepath.Join(p.cfg.TaskDir, taskID) }

// Attach connects a task to the overlay. It creates a veth whose peer is eth0 in the task's network
// namespace, and adds the task's addresses, its routes and the routes to it. The executor calls it
// before the task's process starts. It is idempotent and safe to call concurrently for many tasks.
//
// It waits until the first Want is applied, which creates the overlay, and until a Want has all of
// the task's networks. It returns ErrUnavailable if that takes longer than 10 s.
func (p *Plane) Attach(ctx context.Context, t Task) error {
	ways, err := waitFor(ctx, p, t)
	if err != nil {
		return fmt.Errorf("attach task %s: %w", t.ID, err)
	}
	return attach(ctx, p, t, ways)
}

// attach implements Attach once the overlay exists.
func attach(ctx context.Context, p *Plane, t Task, ways []way) error {
	unlock, err := p.tasks.lock(ctx, t.ID)
	if err != nil {
		return err
	}
	defer unlock()
	mtu := int(p.mtu.Load())
	before, err := p.tasks.add(t)
	if err != nil {
		return err
	}
	err = p.in(func(k *kernel) error {
		networks := p.want.Load().Networks
		if err := k.confine(t, networks); err != nil {
			return err
		}
		return errors.Join(k.attach(ctx, t, ways, p.netns(t.ID), mtu, taskGroup(t, networks)), leaveAddresses(k, before, t, p.netns(t.ID)))
	})
	if err != nil {
		return fmt.Errorf("attach task %s: %w", t.ID, err)
	}
	return nil
}

// Detach disconnects a task from the overlay. It does nothing if the task is not attached.
func (p *Plane) Detach(ctx context.Context, taskID string) error {
	unlock, err := p.tasks.lock(ctx, taskID)
	if err != nil {
		return err
	}
	defer unlock()
	p.tasks.remove(taskID)
	err = p.in(func(k *kernel) error { return k.deleteLink(reserved.TaskLink(taskID)) })
	if err != nil {
		return fmt.Errorf("detach task %s: %w", taskID, err)
	}
	return nil
}

func (k *kernel) deleteLink(name string) error {
	link, err := k.nl.LinkByName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("look at device %s: %w", name, err)
	}
	if err := k.nl.LinkDel(link); err != nil && !gone(err) {
		return fmt.Errorf("delete device %s: %w", name, err)
	}
	return nil
}

// attach reconciles both ends of a task's veth from any starting state: missing, complete, or left
// by an interrupted attach.
func (k *kernel) attach(ctx context.Context, t Task, ways []way, netns string, mtu, group int) error {
	if len(desired.TaskAddrs(t)) == 0 {
		return fmt.Errorf("the task has no address: %w", errdefs.ErrInvalidArgument)
	}
	ns, err := os.Open(netns)
	if err != nil {
		return fmt.Errorf("open network namespace: %w", err)
	}
	defer ns.Close()
	k.ipv6 = k.ipv6 && mtu >= reserved.MinMTU6
	link, err := k.veth(t, ns, mtu)
	if err != nil {
		return err
	}
	if err := k.openHostEnd(link, t, group); err != nil {
		return err
	}
	inside := func(inner *kernel) error {
		inner.ipv6 = k.ipv6
		return inner.setUpTask(t, ways)
	}
	// A task may disable one family with its own sysctl, and still keeps the other.
	return errors.Join(inKernel(netns, inside), k.leadToTask(link, t), k.waitUp(ctx, link))
}

// veth returns the index of the host end of the task's veth. It creates the pair if it is missing
// or its peer is not in ns.
func (k *kernel) veth(t Task, ns *os.File, mtu int) (int, error) {
	name := reserved.TaskLink(t.ID)
	if link, err := k.nl.LinkByName(name); err == nil {
		if isIntact(link) && leadsTo(link, ns.Name()) {
			return link.Attrs().Index, nil
		}
		if err := k.deleteLink(name); err != nil {
			return 0, err
		}
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.HardwareAddr = name, mtu, reserved.HostMAC().HardwareAddr()
	err := k.nl.LinkAdd(&netlink.Veth{
		LinkAttrs: attrs, PeerName: taskDevice, PeerNamespace: netlink.NsFd(ns.Fd()),
		PeerHardwareAddr: reserved.TaskMAC(desired.TaskAddrs(t)[0].Unmap()).HardwareAddr(), PeerMTU: uint32(mtu),
	})
	if err != nil {
		return 0, fmt.Errorf("add veth %s: %w", name, err)
	}
	link, err := k.nl.LinkByName(name)
	if err != nil {
		return 0, fmt.Errorf("look at veth %s: %w", name, err)
	}
	// The alias helps operators, and distinguishes our devices from others with a similar name.
	if err := k.nl.LinkSetAlias(link, t.ID); err != nil {
		return 0, fmt.Errorf("name the task of veth %s: %w", name, err)
	}
	return link.Attrs().Index, nil
}

// isIntact reports whether the host's end of a veth still has the link attributes that
// the task's traffic depends on.
func isIntact(link netlink.Link) bool {
	a := link.Attrs()
	return slices.Equal(a.HardwareAddr, reserved.HostMAC().HardwareAddr()) && a.RawFlags&unix.IFF_NOARP == 0 && a.MasterIndex == 0
}

// leadsTo reports whether the other end of the veth is the task's device in
// the network namespace.
func leadsTo(link netlink.Link, netns string) bool {
	leads := false
	err := inKernel(netns, func(inner *kernel) error {
		dev, err := inner.nl.LinkByName(taskDevice)
		if err != nil {
			return err
		}
		leads = dev.Type() == "veth" && dev.Attrs().ParentIndex == link.Attrs().Index && dev.Attrs().Index == link.Attrs().ParentIndex
		return nil
	})
	return err == nil && leads
}

// setUpTask configures the task's end. The gateway's MAC address is static, so that nothing depends
// on ARP or neighbor discovery and their timers.
func (k *kernel) setUpTask(t Task, ways []way) error {
	lo, err := k.nl.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("look at lo of the task: %w", err)
	}
	dev, err := k.nl.LinkByName(taskDevice)
	if err != nil {
		return fmt.Errorf("look at %s of the task: %w", taskDevice, err)
	}
	for _, l := range []netlink.Link{lo, dev} {
		if err := k.nl.LinkSetUp(l); err != nil {
			return fmt.Errorf("set %s of the task up: %w", l.Attrs().Name, err)
		}
	}
	return errors.Join(each(desired.TaskAddrs(t), func(a netip.Addr) error {
		a = a.Unmap()
		if a.Is6() && !k.ipv6 {
			return nil
		}
		if err := k.nl.AddrReplace(dev, address(a.AsSlice(), a.BitLen())); err != nil {
			return fmt.Errorf("add address %s to the task: %w", a, err)
		}
		gw := reserved.Gateway4()
		if a.Is6() {
			gw = reserved.Gateway6()
		}
		if err := k.nl.NeighSet(netstate.Neighbor{IP: gw, MAC: reserved.HostMAC()}.Netlink(dev.Attrs().Index)); err != nil {
			return fmt.Errorf("add the task's gateway %s: %w", gw, err)
		}
		return nil
	}), each(ways, func(w way) error {
		if w.from.Is6() && !k.ipv6 {
			return nil
		}
		if err := k.nl.RouteReplace(w.netlink(dev.Attrs())); err != nil {
			return fmt.Errorf("add the task's route to %s: %w", w.dst, err)
		}
		return nil
	}))
}

// taskGroup returns the device group of the task's veth. The rules use it to decide whether the
// task may connect to its node. Unlike an address in a set, the group is deleted with the task and
// is never inherited by the next one.
func taskGroup(t Task, networks []Network) int {
	for _, n := range networks {
		if n.HostAccess && slices.ContainsFunc(t.Attachments, func(a Attachment) bool { return a.Network == n.ID }) {
			return reserved.HostAccessGroup
		}
	}
	return 0
}

// openHostEnd sets up the host's end, in a device group: see taskGroup.
func (k *kernel) openHostEnd(index int, t Task, group int) error {
	name := reserved.TaskLink(t.ID)
	if err := k.taskSysctls(name); err != nil {
		return err
	}
	dev := &netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: index, Name: name}}
	if err := k.nl.LinkSetGroup(dev, group); err != nil {
		return fmt.Errorf("set the group of %s: %w", name, err)
	}
	if err := k.nl.LinkSetUp(dev); err != nil {
		return fmt.Errorf("set %s up: %w", name, err)
	}
	return nil
}

// waitUp waits until the host end can transmit. It was set up before the task's end, so the kernel
// enables transmission from a separate work item and drops earlier packets. Since Linux 6.8,
// querying the link is enough to run that work.
func (k *kernel) waitUp(ctx context.Context, index int) error {
	ctx, cancel := context.WithTimeout(ctx, carrierTimeout)
	defer cancel()
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	for {
		link, err := k.nl.LinkByIndex(index)
		if err != nil {
			return fmt.Errorf("look at the host's end of the veth: %w", err)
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

// leadToTask adds the host end's addresses and the routes to the task.
func (k *kernel) leadToTask(index int, t Task) error {
	name := reserved.TaskLink(t.ID)
	dev := &netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: index, Name: name}}
	return each(desired.TaskAddrs(t), func(a netip.Addr) error {
		a = a.Unmap()
		if a.Is6() && !k.ipv6 {
			return nil
		}
		gw, bits := reserved.Gateway4(), 32
		if a.Is6() {
			gw, bits = reserved.Gateway6(), 64
		}
		if err := k.nl.AddrReplace(dev, address(gw.AsSlice(), bits)); err != nil {
			return fmt.Errorf("add address %s to %s: %w", gw, name, err)
		}
		if err := k.nl.NeighSet(netstate.Neighbor{IP: a, MAC: reserved.TaskMAC(desired.TaskAddrs(t)[0].Unmap())}.Netlink(index)); err != nil {
			return fmt.Errorf("add neighbour %s: %w", a, err)
		}
		if err := k.nl.RouteReplace(taskRoute(a, index)); err != nil {
			return fmt.Errorf("add route to %s: %w", a, err)
		}
		return nil
	})
}

// leaveAddresses removes a running task's addresses in the networks that it has left, and the
// routes to them. The kernel drops the routes that use them as the source.
func leaveAddresses(k *kernel, before, now Task, netns string) error {
	left := slices.DeleteFunc(desired.TaskAddrs(before), func(a netip.Addr) bool {
		return slices.Contains(desired.TaskAddrs(now), a) || a.Unmap().Is6() && !k.ipv6
	})
	if len(left) == 0 {
		return nil
	}
	link, err := k.nl.LinkByName(reserved.TaskLink(now.ID))
	if err != nil {
		return fmt.Errorf("look at %s: %w", reserved.TaskLink(now.ID), err)
	}
	return errors.Join(each(left, func(a netip.Addr) error {
		return deleted("route", a, k.nl.RouteDel(taskRoute(a.Unmap(), link.Attrs().Index)))
	}), inKernel(netns, func(inner *kernel) error {
		dev, err := inner.nl.LinkByName(taskDevice)
		if err != nil {
			return fmt.Errorf("look at %s of the task: %w", taskDevice, err)
		}
		return each(left, func(a netip.Addr) error {
			a = a.Unmap()
			return deleted("address", a, inner.nl.AddrDel(dev, address(a.AsSlice(), a.BitLen())))
		})
	}))
}

// taskRoute returns the route to a task on this node.
func taskRoute(a netip.Addr, link int) *netlink.Route {
	r := &netlink.Route{Dst: cidr.IPNet(cidr.Host(a)), LinkIndex: link, Table: unix.RT_TABLE_MAIN, Protocol: reserved.RouteProtocol, Family: unix.AF_INET6}
	if a.Is4() {
		r.Family, r.Scope = unix.AF_INET, netlink.SCOPE_LINK
	}
	return r
}

// taskSysctls sets up the host's end of a veth.
func (k *kernel) taskSysctls(name string) error {
	for _, s := range taskSettings(name, k.ipv6) {
		if err := sysctl.Write(s.Path, s.Value); err != nil {
			return err
		}
	}
	return nil
}

// taskSettings returns the sysctls for the host end of a veth, independent of the node's defaults.
// The device forwards, carries replies to processes that connected to 127.0.0.1, and generates no
// IPv6 addresses. Task replies are routed by mark, so strict reverse-path filtering would drop them
// if net.ipv4.conf.all.src_valid_mark is set. No filter is needed; see ruleset's guard.
func taskSettings(name string, ipv6 bool) []sysctl.Setting {
	v4, v6 := "net/ipv4/conf/"+name+"/", "net/ipv6/conf/"+name+"/"
	all, _ := sysctl.Read(sysctl.RPFilterAll) // unreadable counts as not strict
	list := []sysctl.Setting{{Path: v4 + "forwarding", Value: "1"}, {Path: v4 + "rp_filter", Value: sysctl.LooseRPFilter(all == "1")}, {Path: v4 + "route_localnet", Value: "1"}}
	if ipv6 {
		list = append(list, sysctl.Setting{Path: v6 + "disable_ipv6", Value: "0"}, sysctl.Setting{Path: v6 + "addr_gen_mode", Value: "1"},
			sysctl.Setting{Path: v6 + "accept_ra", Value: "0"}, sysctl.Setting{Path: v6 + "forwarding", Value: "1"})
	}
	return list
}

// address returns an address that is usable immediately. It cannot be a duplicate, so IPv6
// duplicate address detection is skipped.
func address(ip net.IP, bits int) *netlink.Addr {
	a := &netlink.Addr{IPNet: &net.IPNet{IP: ip, Mask: net.CIDRMask(bits, len(ip)*8)}}
	if len(ip) == net.IPv6len {
		a.Flags = unix.IFA_F_NODAD
	}
	return a
}
