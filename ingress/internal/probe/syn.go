package probe

import (
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

const synTimeout = time.Second

// sendSYN returns nil if an IPv4 address responds to a SYN. No socket has the source port, so the kernel resets the
// half-open connection, and the application never sees it.
func sendSYN(ctx context.Context, to netip.AddrPort) error {
	conn, err := new(net.Dialer).DialContext(ctx, "ip4:tcp", to.Addr().String())
	if err != nil {
		return err
	}
	defer conn.Close()
	from, _ := netip.ParseAddr(conn.LocalAddr().String())
	if _, err := conn.Write(firstPacket(unix.IPPROTO_TCP, netip.AddrPortFrom(from, sourcePort), to)[ipv4.HeaderLen:]); err != nil {
		return err
	}
	_ = conn.SetReadDeadline(time.Now().Add(synTimeout))
	packet := make([]byte, 64)
	for {
		if _, err := conn.Read(packet); err != nil {
			return err
		}
		tcpHeader := packet[4*(packet[0]&0xf):]
		if destinationPort := binary.BigEndian.Uint16(tcpHeader[2:]); destinationPort == sourcePort {
			return nil
		}
	}
}
