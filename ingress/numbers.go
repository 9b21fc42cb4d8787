package ingress

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"hash/fnv"
	"net/netip"
	"strings"

	"github.com/muster/muster/ingress/wireguard"
)

// The names and numbers that the data plane reserves in the kernel. Nothing else on the node may
// use them; DESIGN.md lists them for administrators.
const (
	// Overlay is the name of the VXLAN device that carries published ports to other nodes.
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

	hostAccessGroup = 4790 // device group of veths whose tasks may connect to their node

	overlayGroup  = 4789            // device group of the VXLAN devices, so that rules match both
	routeProtocol = 109             // marks our routes and rules, see /etc/iproute2/rt_protos
	markTag       = 0x8000_3000     // marks a packet or connection as ours; see nodeMark
	markTagMask   = 0x80ff_ff00     // the tag bits: all except the node index
	markAll       = 0xffff_ffff     //
	tableBase     = 47_890_000      // + node index: the table that routes via that node
	rulePriority  = 4789            // of the rules that select these tables
	unreachable   = uint32(1) << 30 // metric of the routes that reject addresses without a task
)

// mac is a comparable MAC address.
type mac [6]byte

// nodeMAC returns the MAC address of a node's VXLAN device. Its last two bytes are also the
// conntrack zone of the traffic that enters through that node.
func nodeMAC(index uint32) mac {
	return mac{0x02, 'm', 'u', 0, byte(index >> 8), byte(index)}
}

// hostMAC returns the MAC address of the host end of every veth.
func hostMAC() mac { return mac{0x02, 'm', 'u', 1, 0, 1} }

// taskMAC derives a task's MAC address from its first IP address.
func taskMAC(a netip.Addr) mac {
	h := fnv.New32a()
	h.Write(a.AsSlice())
	m := mac{0x02, 'm'}
	binary.BigEndian.PutUint32(m[2:], h.Sum32())
	return m
}

// tunnel4 is the IPv4 address of a node in the tunnel: 169.254.128.0/17
// without 169.254.169.0/24 and 169.254.170.0/24, where clouds serve metadata.
func tunnel4(index uint32) netip.Addr {
	const metadata = 0x2900 // offset of 169.254.169.0
	if index >= metadata {
		index += 512
	}
	return netip.AddrFrom4([4]byte{169, 254, 128 + byte(index>>8), byte(index)})
}

// HostAddr returns the address at which tasks reach their node, given its data-path address
// and index. In a task a loopback address is the task's own, so the tunnel address replaces it.
func HostAddr(underlay netip.Addr, index uint32) netip.Addr {
	if underlay.IsLoopback() {
		return tunnel4(index)
	}
	return underlay
}

// tunnel6 is the IPv6 address of a node in the tunnel, in fd6d:7573:7465:7200::/64.
func tunnel6(index uint32) netip.Addr {
	a := [16]byte{0xfd, 'm', 'u', 's', 't', 'e', 'r'}
	binary.BigEndian.PutUint32(a[12:], index)
	return netip.AddrFrom16(a)
}

// encryptedTunnel6 is tunnel6 for the encrypted overlay. The kernel rejects an IPv6 gateway that it
// reaches through another device.
func encryptedTunnel6(index uint32) netip.Addr {
	a := tunnel6(index).As16()
	a[7] = 2
	return netip.AddrFrom16(a)
}

// wireguardBits is the prefix length of the nodes' address range inside WireGuard.
const wireguardBits = 17

// wireguard4 returns a node's address inside WireGuard, in 240.109.0.0/17. No external host uses
// this range, and one route reaches all nodes.
func wireguard4(index uint32) netip.Addr {
	return netip.AddrFrom4([4]byte{240, 109, byte(index >> 8), byte(index)})
}

// isOurs reports whether the data plane created the device.
func isOurs(dev string) bool {
	return dev == Overlay || dev == EncryptedOverlay || dev == wireguard.Device || strings.HasPrefix(dev, TaskLinkPrefix)
}

// encryptedVNI returns the VNI for frames that nodes exchange only inside WireGuard, when there are
// also unencrypted frames.
func encryptedVNI(f facts) int { return f.vni + 1 }

// gateway4 and gateway6 are the addresses of the host's end of every veth.
func gateway4() netip.Addr { return netip.AddrFrom4([4]byte{169, 254, 1, 1}) }
func gateway6() netip.Addr { return netip.MustParseAddr("fe80::1") }

// nodeMark returns the mark for traffic that entered through a node. It is always compared in full,
// so that marks from other software never match it. The index skips the bits that other software
// checks on all packets, and the tag leaves them zero: 0x00ff0000 (Tailscale), 0x0000c000
// (kube-proxy) and 0x00000f00 (Cilium).
func nodeMark(index uint32) uint32 { return markTag | index&0xff | index>>8<<24 }

func nodeTable(index uint32) uint32 { return tableBase + index }

// taskLink returns the name of the host end of a task's veth. Interface names have at most 15
// bytes, so a digest distinguishes IDs with a common prefix.
func taskLink(id string) string {
	sum := sha256.Sum256([]byte(id))
	return TaskLinkPrefix + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:12])
}

// overhead returns the bytes that VXLAN adds to a packet: Ethernet 14, VXLAN 8, UDP 8, and the
// outer IP header of 20 or 40.
func overhead(underlay netip.Addr) int {
	if underlay.Unmap().Is4() {
		return 50
	}
	return 70
}

// encryptedOverhead is the number of bytes that encryption adds to a frame: WireGuard 32, UDP 8,
// and the inner IP header of 20.
const encryptedOverhead = 60
