// Package hostnet lists the host's own addresses and networks, and finds their overlaps with
// cluster networks.
package hostnet

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/set"
)

// Network is a host network: a network that this host reaches without the cluster.
type Network struct {
	Prefix netip.Prefix
	// Device is the outgoing device, or empty if there are several.
	Device string
	// Own is set if the host has an address in the network.
	Own bool
}

// String returns the network in human-readable form.
func (n Network) String() string {
	if n.Device == "" {
		return n.Prefix.String()
	}
	return fmt.Sprintf("%s (%s)", n.Prefix, n.Device)
}

// List returns the networks of the host's addresses and routes, excluding default routes and the data plane's own
// networks.
func List(k *kernel.Handle) ([]Network, error) {
	links, err := kernel.RetryDump(k.Netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list devices: %w", err)
	}
	names := make(map[int]string)
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
	}
	addrs, err := kernel.ListAddrs(k.Netlink, nil)
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	routes, err := kernel.ListForeignRoutes(k)
	if err != nil {
		return nil, err
	}
	var list []Network
	for _, a := range addrs {
		list = append(list, Network{Prefix: cidr.FromIPNet(a.IPNet), Device: names[a.LinkIndex], Own: true})
	}
	for _, r := range routes {
		if r.Kind == unix.RTN_UNICAST {
			list = append(list, Network{Prefix: r.Dst, Device: names[r.Link]})
		}
	}
	return filterExternal(list), nil
}

// filterExternal removes duplicates and entries that are not external networks.
func filterExternal(list []Network) (kept []Network) {
	seen := make(map[netip.Prefix]bool)
	for _, n := range list {
		a := n.Prefix.Addr()
		n.Prefix = n.Prefix.Masked()
		if reserved.IsDevice(n.Device) || n.Prefix.Bits() <= 0 || a.IsLoopback() || a.IsMulticast() || a.Is6() && a.IsLinkLocalUnicast() || seen[n.Prefix] {
			continue
		}
		seen[n.Prefix] = true
		kept = append(kept, n)
	}
	return kept
}

// Overlaps compares task networks with host networks. The first error lists the overlaps that make hosts unreachable.
// The second error lists the routed networks that contain a task network. These wider networks are reported separately,
// because this node cannot determine whether any host uses the overlapping range.
func Overlaps(tasks []netip.Prefix, hostNets []Network) (conflicts, wider error) {
	var both [2][]error
	for _, n := range hostNets {
		for _, t := range tasks {
			switch {
			case !n.Prefix.Overlaps(t):
			case n.conflictsWith(t):
				both[0] = append(both[0], overlapError("the tasks' "+t.String(), n))
			default:
				both[1] = append(both[1], overlapError("the tasks' "+t.String(), n))
			}
		}
		if inTunnel(n.Prefix) {
			both[0] = append(both[0], overlapError("the nodes' tunnel addresses", n))
		}
	}
	return errors.Join(both[0]...), errors.Join(both[1]...)
}

// conflictsWith reports whether hosts in the network become unreachable while tasks use the subnet. It returns false
// for a route that is wider than the subnet, because this node cannot determine whether any host is affected.
func (n Network) conflictsWith(subnet netip.Prefix) bool {
	return n.Prefix.Overlaps(subnet) && (n.Own || n.Prefix.Bits() >= subnet.Bits())
}

func overlapError(with string, n Network) error {
	return fmt.Errorf("this host's %s overlaps with %s: an address in that range is unreachable from this host while a task uses it; "+
		"move the host to other addresses, or create the cluster with another --default-addr-pool", n.describe(), with)
}

// describe describes the network as one of the host's networks or routes.
func (n Network) describe() string {
	if n.Own {
		return "network " + n.String()
	}
	return "route to " + n.String()
}

// shortID is the length of a network's ID in the name of its bridge.
const shortID = 12

// ErrStandalone is the reason for excluding a network whose subnet is on the node's own bridge for that network.
var ErrStandalone = errors.New("standalone containers on this node use its subnet: stop them, or use another network")

// Excluded returns the networks that a host must not program, with the reasons. A network is excluded if it overlaps a
// host network and none of the given tasks is attached to it. The ingress network is never excluded.
func Excluded(w *desired.Want, tasks []desired.Task, hostNets []Network) map[string]error {
	used := make(set.Set[string])
	for _, t := range tasks {
		for _, a := range t.Attachments {
			used.Add(a.Network)
		}
	}
	out := make(map[string]error)
	for _, network := range w.Networks {
		if network.Ingress || used.Has(network.ID) {
			continue
		}
		for _, subnet := range network.Subnets {
			if i := slices.IndexFunc(hostNets, func(n Network) bool { return n.conflictsWith(subnet) }); i >= 0 {
				if strings.HasSuffix(hostNets[i].Device, "-"+network.ID[:min(len(network.ID), shortID)]) { // the bridge is named after the network
					out[network.ID] = fmt.Errorf("network %s: %w", network.Name, ErrStandalone)
					continue
				}
				out[network.ID] = fmt.Errorf("this host's %s overlaps with %s of network %s: tasks on that network cannot run here; "+
					"move the host to other addresses, or recreate the network with another --subnet",
					hostNets[i].describe(), subnet, cmp.Or(network.Name, network.ID))
			}
		}
	}
	return out
}

// inTunnel reports whether the network lies inside the nodes' tunnel address ranges. Many hosts have a route to all of
// 169.254.0.0/16. That route does not count, because the routes to the nodes are more specific. The cloud metadata
// ranges are also excluded.
func inTunnel(p netip.Prefix) bool {
	if p.Bits() >= 24 && p.Addr().Is4() && slices.Contains([]byte{169, 170}, p.Addr().As4()[2]) {
		return false // see reserved.Tunnel4
	}
	return slices.ContainsFunc(reserved.TunnelRanges(), func(t netip.Prefix) bool { return t.Overlaps(p) && p.Bits() >= t.Bits() })
}

// Gateways returns the gateways of the Want's subnets that are inside a conflicting host network. Such an address is often
// that of the host itself or of its router.
func Gateways(w *desired.Want, hostNets []Network) (addrs []netip.Addr) {
	for _, subnet := range desired.AllSubnets(w) {
		gateway := desired.GatewayOf(subnet)
		if slices.ContainsFunc(hostNets, func(n Network) bool { return n.conflictsWith(subnet) && n.Prefix.Contains(gateway) }) {
			addrs = append(addrs, gateway)
		}
	}
	return addrs
}
