// Package kernel reads and applies the data plane's kernel state: VXLAN devices, addresses,
// neighbors, routes, routing rules, sysctls and nftables tables.
package kernel

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/internal/host/kernelnet"
)

// Handle reads and writes the network state of the calling thread's network namespace.
type Handle struct {
	Netlink *netlink.Handle
	IPv6    bool // the kernel and the overlay devices support IPv6
	// routes and foreignRoutes cache the routes as of the first lookup; see ListRoutes.
	routes, foreignRoutes []ListedRoute
}

// Open returns a handle for the network namespace of the calling thread.
func Open() (*Handle, error) {
	nl, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	_, err = os.Stat("/proc/sys/net/ipv6")
	return &Handle{Netlink: nl, IPv6: err == nil && len(kernelnet.MissingForIPv6()) == 0}, nil
}

// Close releases the netlink socket.
func (k *Handle) Close() { k.Netlink.Close() }

// In calls f with a handle for the network namespace at the path netns, or for the process's
// namespace if netns is empty.
func In(netns string, f func(*Handle) error) error {
	return namespace.In(netns, func() error {
		k, err := Open()
		if err != nil {
			return err
		}
		defer k.Close()
		return f(k)
	})
}

// RetryDump retries a netlink dump until it is consistent. The kernel flags a dump that may be
// missing entries (NLM_F_DUMP_INTR), which is common on a node with task churn.
func RetryDump[T any](list func() ([]T, error)) (all []T, err error) {
	for range 10 {
		if all, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			return all, err
		}
	}
	return nil, err
}

// ListAddrs lists the addresses of a device, or of all devices if link is nil.
func ListAddrs(nl *netlink.Handle, link netlink.Link) ([]netlink.Addr, error) {
	return RetryDump(func() ([]netlink.Addr, error) { return nl.AddrList(link, netlink.FAMILY_ALL) })
}

// LocalAddrs returns the addresses of all devices.
func LocalAddrs(k *Handle) (map[netip.Addr]bool, error) {
	list, err := ListAddrs(k.Netlink, nil)
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	local := make(map[netip.Addr]bool)
	for _, a := range list {
		local[cidr.FromIPNet(a.IPNet).Addr()] = true
	}
	return local, nil
}

// ethernetMTU is the MTU that is assumed for a data path on the loopback device.
const ethernetMTU = 1500

// findAddr returns a list of the node's addresses. If the node has the given address, the list includes it. findAddr
// tries the address's local route first, because the list of all addresses grows with the number of tasks.
func (k *Handle) findAddr(a netip.Addr) ([]netlink.Addr, error) {
	routes, err := k.Netlink.RouteGetWithOptions(a.Unmap().AsSlice(), &netlink.RouteGetOptions{FIBMatch: true})
	if err == nil && len(routes) == 1 {
		if r := routes[0]; r.Type == unix.RTN_LOCAL && r.Protocol == unix.RTPROT_KERNEL && r.Dst != nil && cidr.FromIPNet(r.Dst) == cidr.Host(a.Unmap()) {
			return []netlink.Addr{{IPNet: r.Dst, LinkIndex: r.LinkIndex}}, nil
		}
	}
	return ListAddrs(k.Netlink, nil)
}

// Underlay returns the device that has the address.
func (k *Handle) Underlay(a netip.Addr) (*netlink.LinkAttrs, error) {
	addrs, err := k.findAddr(a)
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	for _, have := range addrs {
		if got, ok := netip.AddrFromSlice(have.IP); ok && got.Unmap() == a.Unmap() {
			link, err := k.Netlink.LinkByIndex(have.LinkIndex)
			if err != nil {
				return nil, fmt.Errorf("look up the device of %s: %w", a, err)
			}
			dev := link.Attrs()
			if a.IsLoopback() {
				// Do not use the large MTU of the loopback device. Tasks keep their MTU if the node later moves to
				// a real device, and their external traffic already uses a real device.
				dev.MTU = min(dev.MTU, ethernetMTU)
			}
			return dev, nil
		}
	}
	return nil, fmt.Errorf("data-path address %s is not assigned to any device of this node: if the host's address has changed, run \"muster swarm move\" on it to update the cluster: %w", a, errdefs.ErrFailedPrecondition)
}

func (k *Handle) families() []int {
	if k.IPv6 {
		return []int{unix.AF_INET, unix.AF_INET6}
	}
	return []int{unix.AF_INET}
}

// DeleteLink deletes a device. It does nothing if the device does not exist.
func (k *Handle) DeleteLink(name string) error {
	link, err := k.Netlink.LinkByName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("look up device %s: %w", name, err)
	}
	if err := k.Netlink.LinkDel(link); err != nil && !isGone(err) {
		return fmt.Errorf("delete device %s: %w", name, err)
	}
	return nil
}

// TaskLinks returns the host's ends of tasks' veths by name.
func (k *Handle) TaskLinks() (map[string]netlink.Link, error) {
	list, err := RetryDump(k.Netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list devices: %w", err)
	}
	links := make(map[string]netlink.Link)
	for _, l := range list {
		// The alias is the task ID. A third-party device with the same prefix has no alias.
		if l.Type() == "veth" && strings.HasPrefix(l.Attrs().Name, reserved.TaskLinkPrefix) && l.Attrs().Alias != "" {
			links[l.Attrs().Name] = l
		}
	}
	return links, nil
}

// StaticAddr returns an address that is usable immediately. It cannot be a duplicate, so IPv6
// duplicate address detection is skipped.
func StaticAddr(ip net.IP, bits int) *netlink.Addr {
	a := &netlink.Addr{IPNet: &net.IPNet{IP: ip, Mask: net.CIDRMask(bits, len(ip)*8)}}
	if len(ip) == net.IPv6len {
		a.Flags = unix.IFA_F_NODAD
	}
	return a
}

// Links are the indexes of VXLAN devices by name.
type Links map[string]int

// link returns the device with the given name.
func (l Links) link(name string) netlink.Link {
	return &netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: l[name], Name: name}}
}
