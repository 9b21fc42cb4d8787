package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"reflect"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/set"
)

// Nearby is a host network: a network that this host reaches without the cluster.
type Nearby struct {
	Prefix netip.Prefix
	// Device is the outgoing device, or empty if there are several.
	Device string
	// Own is set if the host has an address in the network.
	Own bool
}

// String returns the network in human-readable form.
func (n Nearby) String() string {
	if n.Device == "" {
		return n.Prefix.String()
	}
	return fmt.Sprintf("%s (%s)", n.Prefix, n.Device)
}

// NearbyNetworks lists the networks of the host's addresses and routes, excluding default routes
// and the data plane's own. It uses the network namespace of the calling thread.
func NearbyNetworks() ([]Nearby, error) {
	k, err := openKernel()
	if err != nil {
		return nil, err
	}
	defer k.close()
	return nearbyOf(k)
}

func nearbyOf(k *kernel) ([]Nearby, error) {
	links, err := whole(k.nl.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list devices: %w", err)
	}
	names := make(map[int]string)
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
	}
	addrs, err := addrsOf(k.nl, nil)
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	routes, err := routesOf(k)
	if err != nil {
		return nil, err
	}
	var list []Nearby
	for _, a := range addrs {
		list = append(list, Nearby{Prefix: cidr.FromIPNet(a.IPNet), Device: names[a.LinkIndex], Own: true})
	}
	for _, r := range routes {
		if r.kind == unix.RTN_UNICAST && r.protocol != reserved.RouteProtocol {
			list = append(list, Nearby{Prefix: r.Dst, Device: names[r.link]})
		}
	}
	return foreign(list), nil
}

// foreign removes duplicates and entries that are not external networks.
func foreign(list []Nearby) (kept []Nearby) {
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

// Overlaps compares task networks with host networks. conflicts reports the overlaps that make
// hosts unreachable. wider reports routed networks that contain a task network; this node cannot
// determine whether any host uses that range.
func Overlaps(tasks []netip.Prefix, near []Nearby) (conflicts, wider error) {
	var both [2][]error
	for _, n := range near {
		for _, t := range tasks {
			switch {
			case !n.Prefix.Overlaps(t):
			case n.loses(t):
				both[0] = append(both[0], overlap("the tasks' "+t.String(), n))
			default:
				both[1] = append(both[1], overlap("the tasks' "+t.String(), n))
			}
		}
		if inTunnel(n.Prefix) {
			both[0] = append(both[0], overlap("what nodes have in the tunnel", n))
		}
	}
	return errors.Join(both[0]...), errors.Join(both[1]...)
}

// loses reports whether hosts in the network become unreachable while tasks use the subnet. For a
// wider route, this node cannot determine whether any host is affected.
func (n Nearby) loses(subnet netip.Prefix) bool {
	return n.Prefix.Overlaps(subnet) && (n.Own || n.Prefix.Bits() >= subnet.Bits())
}

func overlap(with string, n Nearby) error {
	return fmt.Errorf("this machine's %s overlaps with %s: what is there cannot be reached from here while a task has its address; "+
		"move the machine to other addresses, or found the cluster with another --default-addr-pool", n.what(), with)
}

// what describes the network as one of the host's networks or routes.
func (n Nearby) what() string {
	if n.Own {
		return "network " + n.String()
	}
	return "route to " + n.String()
}

// leaveOut returns the Want without the networks that overlap host networks (see apart), and makes
// Attach reject tasks in them. It inspects the host only if full is set or the networks have
// changed.
func leaveOut(p *Plane, k *kernel, w *Want, full bool) (*Want, error) {
	if !full && p.known != nil && reflect.DeepEqual(w.Networks, p.networks) {
		return desired.WithoutNetworks(w, p.tasks.excludedNetworks()), nil
	}
	out, err := toLeaveOut(p, k, w)
	if err != nil {
		return nil, err
	}
	p.tasks.setExcluded(out)
	p.networks = w.Networks
	return desired.WithoutNetworks(w, out), nil
}

// toLeaveOut inspects the host and returns the networks that must not be programmed, with the
// reasons.
func toLeaveOut(p *Plane, k *kernel, w *Want) (map[string]error, error) {
	near, err := nearbyOf(k)
	if err != nil {
		return nil, err
	}
	return apart(w, slices.Concat(w.Tasks, p.tasks.all()), near), nil
}

// apart returns the networks that a host must not program, with the reasons: they overlap host
// networks, and none of the tasks is attached to them.
func apart(w *Want, tasks []Task, near []Nearby) map[string]error {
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
			if i := slices.IndexFunc(near, func(n Nearby) bool { return n.loses(subnet) }); i >= 0 {
				out[network.ID] = fmt.Errorf("this machine's %s overlaps with %s of network %s: no task of that can run here; "+
					"move the machine to other addresses, or make the network anew with another --subnet",
					near[i].what(), subnet, cmp.Or(network.Name, network.ID))
			}
		}
	}
	return out
}

// inTunnel reports whether the network lies inside the nodes' tunnel address ranges. The whole of
// 169.254.0.0/16, which many hosts have, does not count, because nodes have more specific routes.
// Cloud metadata ranges do not count either.
func inTunnel(p netip.Prefix) bool {
	if p.Bits() >= 24 && p.Addr().Is4() && slices.Contains([]byte{169, 170}, p.Addr().As4()[2]) {
		return false // see Tunnel4
	}
	return slices.ContainsFunc(reserved.TunnelRanges(), func(t netip.Prefix) bool { return t.Overlaps(p) && p.Bits() >= t.Bits() })
}

// Neighbourhood checks the host's own networks against its data plane.
type Neighbourhood struct{ Plane *Plane }

// Overlapping reports the host networks that overlap cluster networks; see [Overlaps].
func (n Neighbourhood) Overlapping(context.Context) error {
	conflicts, _, err := n.look()
	return errors.Join(err, conflicts)
}

// LeftOut reports the cluster networks that this node does not program because they overlap host
// networks.
func (n Neighbourhood) LeftOut(context.Context) error {
	var lines []error
	out := n.Plane.tasks.excludedNetworks()
	for _, id := range slices.Sorted(maps.Keys(out)) {
		lines = append(lines, out[id])
	}
	return errors.Join(lines...)
}

// Covering reports the host routes that cover a smaller cluster network; see [Overlaps].
func (n Neighbourhood) Covering(context.Context) error {
	_, wider, err := n.look()
	return errors.Join(err, wider)
}

func (n Neighbourhood) look() (conflicts, wider, err error) {
	w := n.Plane.want.Load()
	if w == nil {
		return nil, nil, nil
	}
	w = desired.WithoutNetworks(w, n.Plane.tasks.excludedNetworks())
	var tasks []netip.Prefix
	for _, network := range w.Networks {
		tasks = append(tasks, network.Subnets...)
	}
	var near []Nearby
	err = n.Plane.in(func(k *kernel) (err error) {
		near, err = nearbyOf(k)
		return err
	})
	conflicts, wider = Overlaps(tasks, near)
	return conflicts, wider, err
}

// maxNodeAddrs is the maximum number of addresses that a node reports. Other nodes store each
// address once for each of the node's tasks.
const maxNodeAddrs = 16

// maxNodeNetworks limits the networks reported by a host with very many bridges.
const maxNodeNetworks = 64

// TaskMTU returns the plain and the encrypted MTU, in bytes, between tasks on this host and on
// other hosts over the given data-path address. It uses the network namespace of the calling
// thread.
func TaskMTU(underlay netip.Addr) (plain, encrypted int, err error) {
	k, err := openKernel()
	if err != nil {
		return 0, 0, err
	}
	defer k.close()
	dev, err := k.underlay(underlay)
	if err != nil {
		return 0, 0, err
	}
	plain = dev.MTU - reserved.Overhead(underlay)
	return plain, plain - reserved.EncryptedOverhead, nil
}

// NodeAddrs returns the sorted source addresses, other than the data-path address, that this host's
// processes may use to reach other nodes. It returns at most 16, and excludes loopback, link-local
// and data plane addresses. It also returns at most 64 networks: those that contain these addresses
// and the data-path address. It uses the network namespace of the calling thread.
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
			if p.Addr() != underlay {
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

// HostAddr returns the address at which tasks reach their node, given its data-path address
// and index. In a task a loopback address is the task's own, so the tunnel address replaces it.
func HostAddr(underlay netip.Addr, index uint32) netip.Addr {
	if underlay.IsLoopback() {
		return reserved.Tunnel4(index)
	}
	return underlay
}
