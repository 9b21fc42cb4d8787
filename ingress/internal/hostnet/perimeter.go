package hostnet

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/ruleset"
	ranges "github.com/muster/muster/internal/cidr"
)

// Device is a network device that does not belong to muster.
type Device struct {
	Name  string
	Addrs []netip.Prefix
	index int
	// external is set if the device has a public address or a default route.
	external bool
	// virtual is set for loopback and dummy devices. Packets to their addresses always arrive on other devices.
	virtual bool
}

// Devices is the list of a host's devices.
type Devices []Device

// ListDevices reads the host's devices.
func ListDevices(k *kernel.Handle) (Devices, error) {
	links, err := kernel.RetryDump(k.Netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list devices: %w", err)
	}
	addrs, err := kernel.ListAddrs(k.Netlink, nil)
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	routes, err := kernel.ListForeignRoutes(k)
	if err != nil {
		return nil, err
	}
	external, prefixes := make(map[int]bool), make(map[int][]netip.Prefix)
	for _, r := range routes {
		if r.Dst.Bits() == 0 && r.Table == unix.RT_TABLE_MAIN {
			external[r.Link] = true
		}
	}
	for _, a := range addrs {
		if p := cidr.FromIPNet(a.IPNet); p.Addr().IsGlobalUnicast() {
			prefixes[a.LinkIndex] = append(prefixes[a.LinkIndex], p)
			external[a.LinkIndex] = external[a.LinkIndex] || ranges.IsPublic(p.Addr())
		}
	}
	var all Devices
	for _, l := range links {
		if a := l.Attrs(); !reserved.IsDevice(a.Name) && a.Group != ruleset.BridgeGroup {
			virtual := a.Flags&net.FlagLoopback != 0 || l.Type() == "dummy"
			all = append(all, Device{Name: a.Name, Addrs: prefixes[a.Index], index: a.Index, external: external[a.Index] && !virtual, virtual: virtual})
		}
	}
	return all, nil
}

// Outside returns the external devices that are not in the network of an address. Two devices in one network, such as
// Ethernet and Wi-Fi, receive each other's traffic, because both respond to ARP requests.
func (all Devices) Outside(a netip.Addr) (outside Devices) {
	for _, d := range all {
		if d.external && !slices.ContainsFunc(d.Addrs, func(p netip.Prefix) bool { return p.Contains(a) }) {
			outside = append(outside, d)
		}
	}
	return outside
}

// Perimeter returns the devices outside each private address.
func (all Devices) Perimeter() ruleset.Perimeter {
	perimeter := make(ruleset.Perimeter)
	for _, d := range all {
		for _, p := range d.Addrs {
			if a := p.Addr(); !d.virtual && !ranges.IsPublic(a) {
				for _, other := range all.Outside(a) {
					perimeter[a] = append(perimeter[a], other.index)
				}
			}
		}
	}
	return perimeter
}
