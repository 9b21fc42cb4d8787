package ingress

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/hostnet"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/probe"
	"github.com/muster/muster/ingress/internal/reserved"
)

// Nearby is a host network: a network that this host reaches without the cluster.
type Nearby = hostnet.Network

// NearbyNetworks lists the networks of the host's addresses and routes, excluding default routes and the data plane's
// own networks. NearbyNetworks uses the network namespace of the calling thread.
func NearbyNetworks() ([]Nearby, error) {
	s, err := HostSurroundings()
	return s.Networks, err
}

// WidestRoute is the shortest prefix length for which a route counts as a network.
const WidestRoute = hostnet.WidestRoute

// Surroundings are the networks, gateways and name servers of a host.
type Surroundings = hostnet.Surroundings

// HostSurroundings reads the surroundings of the calling thread's network namespace.
func HostSurroundings() (Surroundings, error) {
	k, err := kernel.Open()
	if err != nil {
		return Surroundings{}, err
	}
	defer k.Close()
	return hostnet.Survey(k)
}

// IsTunnel reports whether a device is one of the data plane's VXLAN or WireGuard devices.
func IsTunnel(device string) bool {
	return reserved.IsDevice(device) && !strings.HasPrefix(device, reserved.TaskLinkPrefix)
}

// IsBridge reports whether a device belongs to one of the node's bridge networks.
func IsBridge(device string) bool { return hostnet.IsBridge(device) }

// Overlaps compares task networks with host networks. The first error lists the overlaps that make hosts unreachable.
// The second error lists the routed networks that contain a task network. These wider networks are reported separately,
// because this node cannot determine whether any host uses the overlapping range.
func Overlaps(tasks []netip.Prefix, hostNets []Nearby) (conflicts, wider error) {
	return hostnet.Overlaps(tasks, hostNets)
}

// excludeOverlapping returns the desired state without the networks that overlap host networks (see hostnet.Excluded),
// and makes Attach reject tasks in the excluded networks. The result also records the gateways that have an owner.
// excludeOverlapping inspects the host only if full is set or the networks have changed.
func (p *Plane) excludeOverlapping(k *kernel.Handle, w *Want, full bool) (*Want, error) {
	if full || p.known == nil || !reflect.DeepEqual(w.Networks, p.networks) {
		out, gateways, err := p.findOverlapping(k, w)
		if err != nil {
			return nil, err
		}
		p.tasks.SetExcluded(out)
		p.networks, p.hostGateways = w.Networks, gateways
	}
	return p.programmed(w), nil
}

// programmed is like excludeOverlapping, with the results of the last inspection.
func (p *Plane) programmed(w *Want) *Want {
	return desired.WithTakenGateways(desired.WithoutNetworks(w, p.tasks.ExcludedNetworks()), p.hostGateways)
}

// findOverlapping inspects the host and returns the networks that must not be programmed, with the
// reasons, and the gateways that belong to the host's networks.
func (p *Plane) findOverlapping(k *kernel.Handle, w *Want) (excluded map[string]error, gateways []netip.Addr, err error) {
	hostNets, err := hostnet.List(k)
	if err != nil {
		return nil, nil, err
	}
	return hostnet.Excluded(w, slices.Concat(w.Tasks, p.tasks.All()), hostNets), hostnet.Gateways(w, hostNets), nil
}

// exemptFromDocker exempts the data plane's devices from Docker's FORWARD policy. A failure must not block changes to
// the data plane. The firewall probe reports it if traffic is lost.
func (p *Plane) exemptFromDocker() {
	err := p.forwarding.Docker.Set(reserved.TaskChain, probe.TaskDevices())
	if failedBefore := p.notExempt.Swap(err != nil); err != nil && !failedBefore {
		p.log.Warn("cannot add the rules for tasks to Docker's firewall", "err", err)
	}
}

// Neighbourhood checks the host's own networks for overlaps with the cluster's networks.
type Neighbourhood struct{ Plane *Plane }

// Overlapping reports the host networks that overlap cluster networks; see [Overlaps].
func (n Neighbourhood) Overlapping(context.Context) error {
	conflicts, _, err := n.overlaps()
	return cmp.Or(err, asFinding(conflicts))
}

// LeftOut reports the cluster networks that this node does not program because they overlap host
// networks.
func (n Neighbourhood) LeftOut(context.Context) error {
	var lines []error
	out := n.Plane.tasks.ExcludedNetworks()
	for _, id := range slices.Sorted(maps.Keys(out)) {
		if !errors.Is(out[id], hostnet.ErrStandalone) {
			lines = append(lines, out[id])
		}
	}
	return errors.Join(lines...)
}

// Covering reports the host routes that cover a smaller cluster network; see [Overlaps].
func (n Neighbourhood) Covering(context.Context) error {
	_, wider, err := n.overlaps()
	return cmp.Or(err, asFinding(wider))
}

// asFinding distinguishes overlaps from a failure to read the host's networks.
func asFinding(overlaps error) error {
	if overlaps == nil {
		return nil
	}
	return &Finding{Text: overlaps.Error()}
}

func (n Neighbourhood) overlaps() (conflicts, wider, err error) {
	w := n.Plane.want.Load()
	if w == nil {
		return nil, nil, nil
	}
	w = desired.WithoutNetworks(w, n.Plane.tasks.ExcludedNetworks())
	var tasks []netip.Prefix
	for _, network := range w.Networks {
		tasks = append(tasks, network.Subnets...)
	}
	var hostNets []Nearby
	err = n.Plane.in(func(k *kernel.Handle) (err error) {
		hostNets, err = hostnet.List(k)
		return err
	})
	conflicts, wider = Overlaps(tasks, hostNets)
	return conflicts, wider, err
}

// TaskMTU returns the MTU, in bytes, for task traffic to other hosts over the given data-path address: one value for
// unencrypted networks and one for encrypted networks. It uses the network namespace of the calling thread.
func TaskMTU(underlay netip.Addr) (plain, encrypted int, err error) {
	k, err := kernel.Open()
	if err != nil {
		return 0, 0, err
	}
	defer k.Close()
	dev, err := k.Underlay(underlay)
	if err != nil {
		return 0, 0, err
	}
	plain = dev.MTU - reserved.Overhead(underlay)
	return plain, plain - reserved.EncryptedOverhead, nil
}

// HostAddr returns the address at which tasks reach their node, given the node's data-path address and
// index. If the data-path address is a loopback address, HostAddr returns the node's tunnel address
// instead, because inside a task a loopback address refers to the task itself.
func HostAddr(underlay netip.Addr, index uint32) netip.Addr {
	if underlay.IsLoopback() {
		return reserved.Tunnel4(index)
	}
	return underlay
}

// NodeAddrs returns up to 16 of this host's source addresses and up to 64 of its networks; see [hostnet.NodeAddrs]. The
// addresses exclude the data-path address. NodeAddrs uses the network namespace of the calling thread.
func NodeAddrs(underlay netip.Addr) (addrs []netip.Addr, networks []netip.Prefix, err error) {
	return hostnet.NodeAddrs(underlay)
}
