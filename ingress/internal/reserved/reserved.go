// Package reserved defines the device names, addresses, marks and table numbers that the data plane
// reserves in the kernel, and the MTU cost of its tunnels.
package reserved

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"hash/fnv"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/muster/muster/ingress/wireguard"
	"github.com/muster/muster/internal/host/nodeaddr"
)

// The names and numbers that the data plane reserves in the kernel. Nothing else on the node may
// use them; DESIGN.md lists them for administrators.
const (
	// Overlay is the name of the VXLAN device that carries the traffic of published ports to other nodes.
	// EncryptedOverlay is the device for encrypted networks when only some networks are encrypted.
	Overlay          = "mu0"
	EncryptedOverlay = "mu1"
	// TaskLinkPrefix is the name prefix of the host end of every task's veth.
	TaskLinkPrefix = "mt"
	// MaxNodeIndex is the largest index a node can have.
	MaxNodeIndex = 32254

	// DefaultVNI and DefaultPort are the VXLAN network identifier and UDP port.
	DefaultVNI  = 4097
	DefaultPort = 4789

	// ProbePort is the TCP source port of the probes of tasks and published ports.
	ProbePort = 4789
	// ProxyRelayPort is the TCP port of a node's tunnel address at which its HTTP proxy reaches the relay's.
	ProxyRelayPort = 4789
	// ProxyDownPort is a TCP port of that address which is open while the node is marked down.
	ProxyDownPort = 4790

	HostAccessGroup = 4790 // device group of veths whose tasks may connect to their node

	OverlayGroup      = 4789            // device group of the VXLAN devices, so that rules match both
	RouteProtocol     = 109             // marks our routes and rules, see /etc/iproute2/rt_protos
	MarkTag           = 0x8000_3000     // marks a packet or connection as ours; see NodeMark
	MarkTagMask       = 0x80ff_ff00     // the tag bits: all except the node index
	MarkAll           = 0xffff_ffff     //
	tableBase         = 47_890_000      // + node index: the table that routes via that node
	RulePriority      = 4789            // priority of the rules that select these tables
	SubnetPriority    = 4792            // priority of the rules that look up the cluster's addresses in the main table
	BridgePriority    = 4793            // likewise, for bridge networks
	UnreachableMetric = uint32(1) << 30 // metric of the routes that reject addresses without a task
)

// The iptables chains that exempt devices from Docker's FORWARD policy.
const (
	TaskChain   = "MUSTER-TASKS"
	BridgeChain = "MUSTER-BRIDGES"
	ProbeChain  = "MUSTER-PROBE"
)

// Signal is a datagram to the kernel of a stale node. Its value is the length of the payload, in bytes.
type Signal byte

// The signals.
const (
	Offer  Signal = 1 // the sender, a manager, relays the node's connections
	Notice Signal = 2 // the node is marked down
)

// MAC is a comparable MAC address.
type MAC [6]byte

// NodeMAC returns the MAC address of a node's VXLAN device. Its last two bytes are also the
// conntrack zone of the traffic that enters through that node.
func NodeMAC(index uint32) MAC {
	return MAC{0x02, 'm', 'u', 0, byte(index >> 8), byte(index)}
}

// HostMAC returns the MAC address of the host end of every veth.
func HostMAC() MAC { return MAC{0x02, 'm', 'u', 1, 0, 1} }

// TaskMAC derives a task's MAC address from its first IP address.
func TaskMAC(a netip.Addr) MAC {
	h := fnv.New32a()
	h.Write(a.AsSlice())
	m := MAC{0x02, 'm'}
	binary.BigEndian.PutUint32(m[2:], h.Sum32())
	return m
}

// Tunnel4 is the IPv4 address of a node in the tunnel: 169.254.128.0/17
// without 169.254.169.0/24 and 169.254.170.0/24, where clouds serve metadata.
func Tunnel4(index uint32) netip.Addr {
	const metadata = 0x2900 // offset of 169.254.169.0
	if index >= metadata {
		index += 512
	}
	return netip.AddrFrom4([4]byte{169, 254, 128 + byte(index>>8), byte(index)})
}

// Tunnel6 is the IPv6 address of a node in the tunnel, in fd6d:7573:7465:7200::/64.
func Tunnel6(index uint32) netip.Addr {
	a := [16]byte{0xfd, 'm', 'u', 's', 't', 'e', 'r'}
	binary.BigEndian.PutUint32(a[12:], index)
	return netip.AddrFrom16(a)
}

// EncryptedTunnel6 is like Tunnel6, but for the encrypted overlay. That overlay needs separate addresses, because the
// kernel rejects a route whose IPv6 gateway is already reachable through another device.
func EncryptedTunnel6(index uint32) netip.Addr {
	a := Tunnel6(index).As16()
	a[7] = 2
	return netip.AddrFrom16(a)
}

// WireguardBits is the prefix length of the nodes' address range inside WireGuard.
const WireguardBits = nodeaddr.WireGuardBits

// Wireguard4 returns a node's address inside WireGuard, in 240.109.0.0/17. No external host uses
// this range, and one route reaches all nodes.
func Wireguard4(index uint32) netip.Addr { return nodeaddr.WireGuard(index) }

// OverlayAddr returns a node's IPv4 address on an overlay. Only probes use the addresses on the encrypted overlay, which
// are in 240.109.128.0/17. Replies to them return through that overlay.
func OverlayAddr(device string, index uint32) netip.Addr {
	if device == EncryptedOverlay {
		return Wireguard4(1<<15 | index)
	}
	return Tunnel4(index)
}

// OverlayRange returns the range of OverlayAddr.
func OverlayRange(device string) netip.Prefix { return netip.PrefixFrom(OverlayAddr(device, 0), 17) }

// IsDevice reports whether a device has one of the names that the data plane reserves.
func IsDevice(dev string) bool {
	return dev == Overlay || dev == EncryptedOverlay || dev == wireguard.Device || strings.HasPrefix(dev, TaskLinkPrefix)
}

// Gateway4 is the IPv4 address of the host's end of every veth.
func Gateway4() netip.Addr { return netip.AddrFrom4([4]byte{169, 254, 1, 1}) }

// Gateway6 is the IPv6 address of the host's end of every veth.
func Gateway6() netip.Addr { return netip.MustParseAddr("fe80::1") }

// NodeMark returns the mark for traffic that entered through a node. The mark is always compared in full, so that marks
// from other software never match it. Neither the node index nor the tag sets the bits that other software checks on
// all packets: 0x00ff0000 (Tailscale), 0x0000c000 (kube-proxy) and 0x00000f00 (Cilium).
func NodeMark(index uint32) uint32 { return MarkTag | index&0xff | index>>8<<24 }

// NodeTable returns the routing table that routes via a node.
func NodeTable(index uint32) uint32 { return tableBase + index }

// TaskLink returns the name of the host end of a task's veth. Interface names have at most 15 bytes, which is too short
// for a task ID. The name contains a digest of the ID, because truncated IDs could collide.
func TaskLink(id string) string {
	sum := sha256.Sum256([]byte(id))
	return TaskLinkPrefix + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:12])
}

// Overhead returns the bytes that VXLAN adds to a packet: Ethernet 14, VXLAN 8, UDP 8, and the
// outer IP header of 20 or 40.
func Overhead(underlay netip.Addr) int {
	if underlay.Unmap().Is4() {
		return 50
	}
	return 70
}

// EncryptedOverhead is the number of bytes that encryption adds to a frame: WireGuard 32, UDP 8,
// and the inner IP header of 20.
const EncryptedOverhead = 60

// TunnelRanges are the ranges of Tunnel4, Tunnel6 and Wireguard4.
func TunnelRanges() []netip.Prefix {
	return []netip.Prefix{netip.PrefixFrom(Tunnel4(0), 17).Masked(), netip.PrefixFrom(Tunnel6(0), 64), netip.PrefixFrom(Wireguard4(0), WireguardBits)}
}

// OwnRange returns the prefix that contains the addresses of the firewall probe and, for IPv6, of the tunnels.
func OwnRange(v6 bool) netip.Prefix {
	if v6 {
		return netip.PrefixFrom(Tunnel6(0), 62)
	}
	return netip.PrefixFrom(Gateway4(), 28).Masked()
}

// MinMTU6 is the minimum MTU of a device with IPv6, in bytes (RFC 8200, section 5). The kernel
// disables IPv6 on devices with a smaller MTU.
const MinMTU6 = 1280

// MinMTU4 is the packet size that every IPv4 host must accept, in bytes (RFC 791).
const MinMTU4 = 576

// HardwareAddr returns a copy of the address as a slice.
func (m MAC) HardwareAddr() net.HardwareAddr { return slices.Clone(m[:]) }

func (m MAC) String() string { return m.HardwareAddr().String() }

// AttemptsTable is the nftables table that holds back the connection attempts of a returning node.
const AttemptsTable = "muster_attempts"
