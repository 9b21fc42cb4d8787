package bridge

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/host/sysctl"
)

// findDevice returns a device of the calling thread's network namespace, or nil if there is none.
func findDevice(name string) (netlink.Link, error) {
	link, err := netlink.LinkByName(name)
	if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing {
		return nil, nil //nolint:nilnil // documented
	} else if err != nil {
		return nil, fmt.Errorf("look up device %s: %w", name, err)
	}
	return link, nil
}

func isOurBridge(link netlink.Link) bool {
	return link != nil && link.Type() == "bridge" && link.Attrs().Group == ruleset.BridgeGroup
}

// findBridge returns a network's bridge, or nil if there is none. It returns an error if another program's device has
// the bridge's name.
func findBridge(n *network) (netlink.Link, error) {
	link, err := findDevice(n.device)
	if link != nil && !isOurBridge(link) {
		return nil, fmt.Errorf("the host already has a device %s that does not belong to muster: set %s to another name: %w",
			n.device, optionDevice, errdefs.ErrFailedPrecondition)
	}
	return link, err
}

// createBridge creates a network's bridge, or completes it. The bridge comes up last, so a bridge that
// is up is complete.
func createBridge(n *network) error {
	attrs := netlink.NewLinkAttrs()
	// Set a MAC address. Otherwise the bridge would use the MAC address of one of its ports, and would change its
	// address when that port is removed.
	attrs.Name, attrs.MTU, attrs.Group, attrs.HardwareAddr = n.device, n.mtu, ruleset.BridgeGroup, macOf(n.subnets[0].gateway)
	link := &netlink.Bridge{LinkAttrs: attrs}
	if err := netlink.LinkAdd(link); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("create bridge %s: %w", n.device, err)
	}
	err := errors.Join(
		configureIPv6(n.device, n.hasIPv6()), enableForwarding(n),
		// Enable route_localnet, so that the bridge accepts the replies when a local process connects to a published
		// port at 127.0.0.1.
		sysctl.Write("net/ipv4/conf/"+n.device+"/route_localnet", "1"))
	for _, s := range n.subnets {
		err = errors.Join(err, netlink.AddrReplace(link, staticAddr(netip.PrefixFrom(s.gateway, s.prefix.Bits()))))
	}
	if err == nil {
		err = netlink.LinkSetUp(link)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("configure bridge %s: %w", n.device, err), deleteDevice(link))
	}
	return nil
}

// enableForwarding makes the host a router for a network's address families. The setting is never reverted, because
// other software may rely on it by then.
func enableForwarding(n *network) error {
	if n.internal {
		return nil
	}
	for _, s := range n.subnets {
		path := "net/ipv4/ip_forward"
		if s.prefix.Addr().Is6() {
			path = "net/ipv6/conf/all/forwarding"
		}
		if value, _ := sysctl.Read(path); value == "1" {
			continue
		}
		if s.prefix.Addr().Is6() {
			if err := sysctl.KeepRouterAdvertisements(); err != nil {
				return err
			}
		}
		if err := sysctl.Write(path, "1"); err != nil {
			return err
		}
	}
	return nil
}

// configureIPv6 disables IPv6 on a device, or enables it without router advertisements and without the
// delay of duplicate address detection.
func configureIPv6(device string, enable bool) error {
	dir := "net/ipv6/conf/" + device + "/"
	if enable {
		return errors.Join(sysctl.Write(dir+"accept_dad", "0"), sysctl.Write(dir+"accept_ra", "0"), sysctl.Write(dir+"disable_ipv6", "0"))
	}
	if err := sysctl.Write(dir+"disable_ipv6", "1"); !errors.Is(err, fs.ErrNotExist) { // the kernel may have no IPv6
		return err
	}
	return nil
}

func staticAddr(p netip.Prefix) *netlink.Addr {
	return &netlink.Addr{IPNet: &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}, Flags: unix.IFA_F_NODAD}
}

// deleteDevice deletes a device. It takes tens of milliseconds, because the kernel waits for RCU.
func deleteDevice(link netlink.Link) error {
	if err := netlink.LinkDel(link); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("delete device %s: %w", link.Attrs().Name, err)
	}
	return nil
}

// deleteBridge deletes a network's bridge, if it exists.
func deleteBridge(n *network) error {
	link, err := findDevice(n.device)
	if !isOurBridge(link) {
		return err
	}
	return deleteDevice(link)
}

// deleteOtherDevices deletes our bridges and veths, except those with the given names.
func deleteOtherDevices(keep []string) error {
	links, err := netlink.LinkList()
	// Accept an incomplete list. A device that is missing from the list is deleted when the daemon next starts.
	if errors.Is(err, netlink.ErrDumpInterrupted) {
		err = nil
	}
	for _, link := range links {
		if (isOurBridge(link) || link.Type() == "veth" && link.Attrs().Group == vethGroup) && !slices.Contains(keep, link.Attrs().Name) {
			err = errors.Join(err, deleteDevice(link))
		}
	}
	return err
}
