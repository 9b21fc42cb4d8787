package bridge

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/host/sysctl"
	"github.com/muster/muster/internal/wait"
)

// vethGroup is the device group of the host ends of veths.
const vethGroup = ruleset.BridgeGroup + 1

// carrierTimeout limits the wait for a device to come up. It is long because the kernel processes some carrier changes
// only once a second.
const carrierTimeout = 3 * time.Second

// loopbackIndex is the index of lo in every network namespace.
const loopbackIndex = 1

// rewire changes the devices and routes of a namespace from one sandbox to another. The namespace may be in any state
// between the two, so a failed call can be undone by calling rewire with from and to swapped.
func rewire(ctx context.Context, from, to *sandbox) error {
	added, removed := bridged(to.without(from)), bridged(from.without(to))
	for _, e := range removed {
		if err := withVeth(e, deleteDevice); err != nil {
			return err
		}
	}
	for _, e := range added {
		if err := createVeth(e, to.netns); err != nil {
			return fmt.Errorf("connect to network %s: %w", e.network.name, err)
		}
	}
	if err := namespace.In(to.netns, func() error { return configureInside(from, to, added) }); err != nil {
		return err
	}
	for _, e := range added {
		if err := errors.Join(awaitCarrier(ctx, e.veth()), awaitCarrier(ctx, e.network.device), announce(e)); err != nil {
			return err
		}
	}
	if len(to.ports) == 0 {
		return nil
	}
	// Enable hairpin mode. With br_netfilter, a container's connection to its own published port must leave the bridge
	// through the veth that it arrived on.
	for _, e := range to.endpoints {
		if err := withVeth(e, func(l netlink.Link) error { return netlink.LinkSetHairpin(l, true) }); err != nil {
			return fmt.Errorf("set hairpin mode of %s: %w", e.veth(), err)
		}
	}
	return nil
}

// withVeth calls do with the host end of an endpoint's veth, if it exists.
func withVeth(e *endpoint, do func(netlink.Link) error) error {
	link, err := findDevice(e.veth())
	if link == nil {
		return err
	}
	if err := do(link); !errors.Is(err, unix.ENODEV) {
		return err
	}
	return nil
}

// createVeth creates an endpoint's veth, unless it exists, and adds it to the bridge. The peer is created directly in
// the namespace and with its final number of queues, because moving it or changing its queues later would wait for RCU.
func createVeth(e *endpoint, netns string) error {
	bridge, err := netlink.LinkByName(e.network.device)
	if err != nil {
		return fmt.Errorf("look up bridge %s: %w", e.network.device, err)
	}
	ns, err := os.Open(netns)
	if err != nil {
		return err
	}
	defer ns.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MTU, attrs.Group, attrs.NumTxQueues, attrs.NumRxQueues = e.veth(), e.network.mtu, vethGroup, 1, 1
	veth := &netlink.Veth{LinkAttrs: attrs, PeerName: e.iface, PeerHardwareAddr: e.mac, PeerNamespace: netlink.NsFd(ns.Fd())}
	if err := netlink.LinkAdd(veth); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("create veth %s: %w", e.veth(), err)
	}
	err = errors.Join(configureIPv6(e.veth(), false), netlink.LinkSetMaster(veth, bridge))
	if err == nil && !e.network.icc {
		err = netlink.LinkSetIsolated(veth, true)
	}
	if err == nil {
		err = netlink.LinkSetUp(veth)
	}
	if err != nil {
		return fmt.Errorf("configure veth %s: %w", e.veth(), err)
	}
	return nil
}

// configureInside configures the added interfaces and the default routes. It runs in the namespace.
func configureInside(from, to *sandbox, added []*endpoint) error {
	if err := netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: loopbackIndex}}); err != nil {
		return fmt.Errorf("set lo up: %w", err)
	}
	for _, e := range added {
		if err := configureInterface(e); err != nil {
			return fmt.Errorf("configure %s in network %s: %w", e.iface, e.network.name, err)
		}
	}
	for _, v6 := range []bool{false, true} {
		// Do not set the default route again if the gateway is unchanged, because the container may have set its own
		// routes.
		if e, old := to.gateway(v6), from.gateway(v6); e != nil && (old == nil || old.id != e.id) {
			if err := setDefaultRoute(e, v6); err != nil {
				return fmt.Errorf("set the default route through network %s: %w", e.network.name, err)
			}
		}
	}
	return nil
}

func configureInterface(e *endpoint) error {
	link, err := netlink.LinkByName(e.iface)
	if err != nil {
		return err
	}
	hasIPv6 := e.network.hasIPv6()
	for _, p := range e.linkLocal {
		hasIPv6 = hasIPv6 || p.Addr().Is6()
	}
	// Enable arp_notify, which updates the neighbors' ARP caches if this IP address had another MAC address before.
	err = errors.Join(configureIPv6(e.iface, hasIPv6), sysctl.Write("net/ipv4/conf/"+e.iface+"/arp_notify", "1"))
	for _, p := range slices.Concat(e.addrs, e.linkLocal) {
		err = errors.Join(err, netlink.AddrReplace(link, staticAddr(p)))
	}
	for _, s := range e.sysctls {
		err = errors.Join(err, sysctl.Write(fmt.Sprintf(s.Path, e.iface), s.Value))
	}
	return errors.Join(err, netlink.LinkSetUp(link))
}

func setDefaultRoute(e *endpoint, v6 bool) error {
	link, err := netlink.LinkByName(e.iface)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(e.network.subnets, func(s subnet) bool { return s.gateway.Is6() == v6 })
	return netlink.RouteReplace(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: net.IP(e.network.subnets[i].gateway.AsSlice())})
}

// announce replaces the host's neighbor entries for an endpoint. An entry from the previous user of the
// address may have another MAC address, or may delay packets until its next probe.
func announce(e *endpoint) error {
	bridge, err := netlink.LinkByName(e.network.device)
	if err != nil {
		return fmt.Errorf("look up bridge %s: %w", e.network.device, err)
	}
	for _, a := range e.hostAddrs() {
		if err := netlink.NeighSet(&netlink.Neigh{LinkIndex: bridge.Attrs().Index, State: netlink.NUD_STALE, IP: a.AsSlice(), HardwareAddr: e.mac}); err != nil {
			return fmt.Errorf("set neighbor %s: %w", a, err)
		}
	}
	return nil
}

// awaitCarrier waits until a device transmits. The kernel enables transmission in a deferred work item, and drops
// packets until then. Since Linux 6.8, querying the device runs that work item.
func awaitCarrier(ctx context.Context, device string) error {
	ctx, cancel := context.WithTimeout(ctx, carrierTimeout)
	defer cancel()
	for {
		link, err := netlink.LinkByName(device)
		if err != nil {
			return fmt.Errorf("look up device %s: %w", device, err)
		}
		if state := link.Attrs().OperState; state == netlink.OperUp || state == netlink.OperUnknown {
			return nil
		}
		if !wait.Sleep(ctx, time.Millisecond) {
			return fmt.Errorf("device %s did not come up within %v: %w", device, carrierTimeout, errdefs.ErrUnavailable)
		}
	}
}

// unplug disconnects a namespace and releases it. The kernel deletes the namespace's veths later, in the background.
// unplug brings the veths down immediately, because the next container may get the same addresses.
func unplug(s *sandbox) (err error) {
	for _, e := range s.endpoints {
		err = errors.Join(err, withVeth(e, netlink.LinkSetDown))
	}
	return errors.Join(err, namespace.Delete(s.netns))
}
