package hostnet

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/ruleset"
)

// maxNodeAddrs is the maximum number of addresses that a node reports. Other nodes store each
// address once for each of the node's tasks.
const maxNodeAddrs = 16

// maxNodeNetworks limits the networks reported by a host with very many bridges.
const maxNodeNetworks = 64

// IsBridge reports whether a device belongs to one of the node's bridge networks. Other nodes cannot reach a bridge's
// addresses, and may use the same addresses themselves.
func IsBridge(device string) bool {
	link, err := netlink.LinkByName(device)
	return err == nil && link.Attrs().Group == ruleset.BridgeGroup
}

// NodeAddrs returns the host's addresses and networks, both sorted. It uses the network namespace of the
// calling thread, and ignores loopback, link-local and data plane addresses.
//
// addrs lists up to 16 source addresses that host processes may use to reach other nodes. It omits the
// data-path address (underlay) and the addresses of muster's bridges (see [IsBridge]). The addresses of
// other bridges, such as docker0, are included.
//
// networks lists up to 64 subnets of the host's addresses, including the subnets of underlay and of
// muster's bridges. It omits single-address prefixes.
func NodeAddrs(underlay netip.Addr) (addrs []netip.Addr, networks []netip.Prefix, err error) {
	devices, err := net.Interfaces()
	if err != nil {
		return nil, nil, fmt.Errorf("list devices: %w", err)
	}
	for _, dev := range devices {
		if reserved.IsDevice(dev.Name) {
			continue
		}
		list, err := dev.Addrs()
		if err != nil {
			continue // the device was just removed
		}
		for _, a := range list {
			p, err := netip.ParsePrefix(a.String())
			if err != nil || !p.Addr().IsGlobalUnicast() {
				continue
			}
			if p.Addr() != underlay && !IsBridge(dev.Name) {
				addrs = append(addrs, p.Addr())
			}
			if !p.IsSingleIP() {
				networks = append(networks, p.Masked())
			}
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	slices.SortFunc(networks, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })
	addrs, networks = slices.Compact(addrs), slices.Compact(networks)
	return addrs[:min(len(addrs), maxNodeAddrs)], networks[:min(len(networks), maxNodeNetworks)], nil
}
