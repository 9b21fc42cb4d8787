package hold

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Destination is the target of a client connection: either a VIP or a published port.
type Destination struct {
	Virtual  netip.Addr
	Protocol byte // for example unix.IPPROTO_TCP
	Port     uint16
}

// packet is a packet waiting in the kernel queue.
type packet struct {
	id uint32 // assigned by the kernel
	// address is the packet's destination interpreted as a VIP, and port is the destination interpreted as a published
	// port. Either may match a held destination.
	address, port Destination
}

// parse reads the destination of an IPv4 or IPv6 packet. Fields beyond the end of a short packet
// stay zero. TCP, UDP and SCTP all have the port at the same offset.
func parse(id uint32, b []byte) packet {
	p := packet{id: id}
	var protocol byte
	var header int
	switch {
	case len(b) >= 20 && b[0]>>4 == 4:
		p.address.Virtual, protocol, header = netip.AddrFrom4([4]byte(b[16:])), b[9], int(b[0]&0x0f)*4
	case len(b) >= 40 && b[0]>>4 == 6:
		p.address.Virtual, protocol, header = netip.AddrFrom16([16]byte(b[24:])), b[6], 40
		for isExtension(protocol) && len(b) >= header+2 {
			protocol, header = b[header], header+8+int(b[header+1])*8
		}
	default:
		return p
	}
	if len(b) >= header+4 {
		p.port = Destination{Protocol: protocol, Port: binary.BigEndian.Uint16(b[header+2:])}
	}
	return p
}

// isExtension reports whether an IPv6 header is an extension header. Fragments have already been
// reassembled.
func isExtension(header byte) bool {
	return header == unix.IPPROTO_HOPOPTS || header == unix.IPPROTO_ROUTING || header == unix.IPPROTO_DSTOPTS
}

// hasPort reports whether the packet is for a port that could be published.
func (p packet) hasPort() bool {
	protocol := p.port.Protocol
	return protocol == unix.IPPROTO_TCP || protocol == unix.IPPROTO_UDP || protocol == unix.IPPROTO_SCTP
}
