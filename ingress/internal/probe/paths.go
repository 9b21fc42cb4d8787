package probe

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/plan"
	"github.com/muster/muster/ingress/internal/reserved"
)

// path is one kind of traffic that the node forwards, in one address family.
type path struct {
	name     string
	sender   sender
	from, to netip.Addr
	// published is set if the packets reach their destination by DNAT, as from a published port.
	published bool
	// service is set if the path is that of one published port.
	service *service
}

// The names of the paths that route traffic to this node's tasks from elsewhere.
const (
	clientsToTasks = "from clients to tasks"
	nodesToTasks   = "from other nodes to tasks"
)

// rig is a temporary veth pair in the node's namespace. Firewalls match devices by name, so one end is named like a
// container's device. The other end represents the external network.
type rig struct {
	inner, outer string
	table        string // the name of the temporary nftables tables
	// first is the last byte of the rig's first address.
	first byte
}

// The addresses of a rig, as offsets from its first address.
const (
	container     = iota // routed to the inner end
	peerContainer        // likewise
	client               // routed to the outer end
	publishedAddr        // translated by DNAT
)

func taskRig() rig {
	return rig{reserved.TaskLinkPrefix + "-probe", "probe-mt", "muster_probe_tasks", desired.TaskAddrs(plan.ProbeTasks()[0])[0].As4()[3]}
}

func bridgeRig() rig { return rig{bridgePrefix + "probe", "probe-mb", "muster_probe_bridges", 6} }

func (r rig) addr(offset byte, v6 bool) netip.Addr {
	a := cidr.OfFamily(desired.TaskAddrs(plan.ProbeTasks()[0]), v6)[0].AsSlice()
	a[len(a)-1] = r.first + offset
	addr, _ := netip.AddrFromSlice(a)
	return addr
}

// innerMAC and outerMAC must differ. When the node sends an ICMP error out through one end of the veth pair, the other
// end then ignores the error.
func innerMAC() reserved.MAC { return reserved.HostMAC() }
func outerMAC() reserved.MAC { return reserved.MAC{0x02, 'm', 'u', 1, 0, 2} }

func (r rig) fromInside() sender  { return vethSender{device: r.outer, to: innerMAC()} }
func (r rig) fromOutside() sender { return vethSender{device: r.inner, to: outerMAC()} }

// taskPaths returns the paths of the cluster's traffic in one family.
func taskPaths(w *desired.Want, vni uint32, port uint16, v6 bool) []path {
	r := taskRig()
	task, other, outside := r.addr(container, v6), r.addr(peerContainer, v6), r.addr(client, v6)
	paths := []path{
		{clientsToTasks, r.fromOutside(), outside, task, true, nil},
		{"from tasks to external hosts", r.fromInside(), task, outside, false, nil},
		{"between tasks", r.fromInside(), task, other, false, nil},
	}
	if len(w.Nodes) == 0 {
		return paths
	}
	peer := w.Nodes[0]
	tunnel := reserved.Tunnel4(peer.Index)
	if v6 {
		tunnel = reserved.Tunnel6(peer.Index)
	}
	paths = append(paths, path{"from clients to other nodes", r.fromOutside(), outside, tunnel, true, nil})
	// If all traffic is encrypted, omit the path from other nodes, because frames are accepted only from WireGuard.
	if desired.AllEncrypted(w.Networks) {
		return paths
	}
	frames := tunnelSender{peer.Underlay.Unmap(), netip.AddrPortFrom(w.Self.Underlay.Unmap(), port), reserved.NodeMAC(peer.Index), reserved.NodeMAC(w.Self.Index), vni}
	return append(paths, path{nodesToTasks, frames, task, other, false, nil})
}

// The default device names of bridge networks. A user may choose other names.
const (
	defaultBridge = "muster0"
	bridgePrefix  = "mb-"
)

// Bridge is a bridge network with external access, and one of its containers.
type Bridge struct {
	Device string
	MAC    [6]byte
	// Netns is the path of the container's network namespace. Interface is its device in the network.
	Netns, Interface string
	// Addrs are the container's addresses in the network.
	Addrs []netip.Addr
}

// bridgePaths returns the paths of the bridges' traffic. If there are no bridges, the temporary veth pair simulates a
// bridge.
func bridgePaths(bridges []Bridge) (paths []path) {
	r := bridgeRig()
	add := func(device string, inside sender, a netip.Addr) {
		outside := r.addr(client, a.Is6())
		paths = append(paths, path{"from clients to " + device, r.fromOutside(), outside, a, true, nil}, path{"from " + device + " to external hosts", inside, a, outside, false, nil})
	}
	for _, b := range bridges {
		for _, a := range b.Addrs {
			add(b.Device, vethSender{b.Netns, b.Interface, b.MAC}, a)
		}
	}
	if len(bridges) == 0 {
		add("bridge networks", r.fromInside(), r.addr(container, false))
	}
	return paths
}

// TaskDevices returns the names of the data plane's devices whose traffic a firewall must forward in both directions. A
// + in a name is a wildcard.
func TaskDevices() []string {
	return []string{reserved.Overlay, reserved.EncryptedOverlay, reserved.TaskLinkPrefix + "+"}
}

// BridgeDevices is like TaskDevices for bridge networks.
func BridgeDevices(bridges []Bridge) []string {
	devices := []string{defaultBridge, bridgePrefix + "+"}
	for _, b := range bridges {
		if !strings.HasPrefix(b.Device, bridgePrefix) && !slices.Contains(devices, b.Device) {
			devices = append(devices, b.Device)
		}
	}
	return devices
}
