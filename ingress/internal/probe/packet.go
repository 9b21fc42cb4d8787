package probe

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
)

// sourcePort is the lowest source port of test packets, and their default destination port.
const sourcePort = 47890

// firstPacket returns the IP packet that starts a flow: a TCP SYN or an empty UDP datagram.
func firstPacket(protocol byte, from, to netip.AddrPort) []byte {
	const ttl, dontFragment = 64, 0x40
	segment, sumAt := []byte{5: 8, 7: 0}, 6 // UDP: the length
	if protocol == unix.IPPROTO_TCP {
		segment, sumAt = []byte{7: 1, 12: 5 << 4, 13: 0x02, 14: 0xff, 19: 0}, 16 // sequence number, header length, SYN, window
	}
	binary.BigEndian.PutUint16(segment, from.Port())
	binary.BigEndian.PutUint16(segment[2:], to.Port())
	addrs, size := slices.Concat(from.Addr().AsSlice(), to.Addr().AsSlice()), byte(len(segment))
	putChecksum(segment[sumAt:], slices.Concat(addrs, []byte{0, protocol, 0, size}, segment))
	if from.Addr().Is6() {
		return slices.Concat([]byte{0: 6 << 4, 5: size, 6: protocol, 7: ttl}, addrs, segment)
	}
	header := slices.Concat([]byte{0: 4<<4 | 5, 3: 20 + size, 6: dontFragment, 8: ttl, 9: protocol, 11: 0}, addrs)
	putChecksum(header[10:], header)
	return append(header, segment...)
}

// putChecksum stores the Internet checksum (RFC 1071) of data, which has an even length. The checksum is never 0,
// which means "none" in UDP.
func putChecksum(field, data []byte) {
	sum := 0
	for word := range slices.Chunk(data, 2) {
		sum += int(binary.BigEndian.Uint16(word))
	}
	binary.BigEndian.PutUint16(field, uint16(0xffff-sum%0xffff))
}

// etherType returns the EtherType of an IP packet, in network byte order.
func etherType(packet []byte) []byte {
	if packet[0]>>4 == 6 {
		return binary.BigEndian.AppendUint16(nil, unix.ETH_P_IPV6)
	}
	return binary.BigEndian.AppendUint16(nil, unix.ETH_P_IP)
}

// sender makes the node receive an IP packet on one of its devices. It runs in the node's network namespace.
type sender interface{ send(packet []byte) error }

// vethSender transmits on one end of a veth, so that the node receives on the other.
type vethSender struct {
	netns, device string // netns is empty for the node's namespace
	to            reserved.MAC
}

func (s vethSender) send(packet []byte) error {
	return namespace.In(s.netns, func() error {
		link, err := netlink.LinkByName(s.device)
		if err != nil {
			return fmt.Errorf("look up device %s: %w", s.device, err)
		}
		to := &unix.SockaddrLinklayer{Protocol: binary.NativeEndian.Uint16(etherType(packet)), Ifindex: link.Attrs().Index, Halen: uint8(len(s.to))}
		copy(to.Addr[:], s.to[:])
		// Bypass the device's queue, because the queue of a new device drops packets for up to a second.
		return sendDatagram(unix.AF_PACKET, unix.SOL_PACKET, unix.PACKET_QDISC_BYPASS, nil, to, packet)
	})
}

// tunnelSender sends the node a VXLAN frame over loopback. The frame looks like a frame from a peer.
type tunnelSender struct {
	peer             netip.Addr
	self             netip.AddrPort
	peerMAC, selfMAC reserved.MAC
	vni              uint32
}

func (s tunnelSender) send(packet []byte) error {
	const hasVNI = 0x08
	frame := slices.Concat(binary.BigEndian.AppendUint32([]byte{hasVNI, 0, 0, 0}, s.vni<<8), s.selfMAC[:], s.peerMAC[:], etherType(packet), packet)
	if s.self.Addr().Is6() {
		return sendDatagram(unix.AF_INET6, unix.SOL_IPV6, unix.IPV6_TRANSPARENT,
			&unix.SockaddrInet6{Addr: s.peer.As16()}, &unix.SockaddrInet6{Addr: s.self.Addr().As16(), Port: int(s.self.Port())}, frame)
	}
	return sendDatagram(unix.AF_INET, unix.SOL_IP, unix.IP_TRANSPARENT,
		&unix.SockaddrInet4{Addr: s.peer.As4()}, &unix.SockaddrInet4{Addr: s.self.Addr().As4(), Port: int(s.self.Port())}, frame)
}

// sendDatagram sends from a new socket with one option enabled. from may be nil.
func sendDatagram(domain, level, option int, from, to unix.Sockaddr, data []byte) error {
	fd, err := unix.Socket(domain, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer unix.Close(fd)
	if err := unix.SetsockoptInt(fd, level, option, 1); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	if from != nil {
		if err := unix.Bind(fd, from); err != nil {
			return os.NewSyscallError("bind", err)
		}
	}
	return os.NewSyscallError("sendto", unix.Sendto(fd, data, 0, to))
}
