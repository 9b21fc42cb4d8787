package pathmtu

import (
	"net"
	"net/netip"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/tunnel"
)

const (
	udpHeader = 8
	// WireGuard pads a packet to a multiple of wireguardBlock bytes, and adds wireguardHeader bytes.
	wireguardBlock, wireguardHeader = 16, 32
)

// queryRouters sends a datagram to the tunnel's port, which discards it. The datagram is as large as an encapsulated
// packet of size bytes, but has the "don't fragment" flag. A router that would fragment the tunnel's packets therefore
// reports its MTU. The kernel accepts that report until the returned function is called.
func queryRouters(p tunnel.Path, size int) (stop func()) {
	conn, err := dial(p)
	if err != nil {
		return func() {} // there is no route, and thus no router
	}
	_, _ = conn.Write(make([]byte, size+p.Overhead()-headers(p)))
	return func() { _ = conn.Close() }
}

// reportedMTU returns the largest packet, up to full bytes, that fits into the kernel's path MTU after encapsulation.
func reportedMTU(p tunnel.Path, full int) int {
	mtu, err := kernelMTU(p)
	switch {
	case err != nil || mtu >= full+p.Overhead():
		return full
	case p.Encrypted:
		mtu -= (mtu - headers(p) - wireguardHeader) % wireguardBlock
	}
	return mtu - p.Overhead()
}

func kernelMTU(p tunnel.Path) (mtu int, err error) {
	conn, err := dial(p)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if p.Underlay.Is6() {
		return ipv6.NewConn(conn).PathMTU()
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	_ = raw.Control(func(fd uintptr) { mtu, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MTU) }) // conn is open
	return mtu, err
}

func dial(p tunnel.Path) (*net.UDPConn, error) {
	if p.Node.NoInbound { // its address is private, and may belong to an unrelated host in this node's network
		return nil, unix.EHOSTUNREACH
	}
	return net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(p.Underlay, p.Port)))
}

// headers returns the bytes before the payload of a datagram on the underlay.
func headers(p tunnel.Path) int {
	if p.Underlay.Is6() {
		return ipv6.HeaderLen + udpHeader
	}
	return ipv4.HeaderLen + udpHeader
}
