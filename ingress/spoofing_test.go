package ingress

import (
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
)

// spoof sends a datagram from an address that the namespace does not have.
func (l *lab) spoof(netns string, from, to netip.AddrPort, data []byte) {
	l.t.Helper()
	d := &net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(from), Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			// If this call fails, the bind fails too and reports the error.
			_ = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_TRANSPARENT, 1)
		})
	}}
	c, err := l.dialBy(d, netns, "udp", to.String())
	if err != nil {
		l.t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write(data); err != nil {
		l.t.Fatal(err)
	}
}

// roundTrip connects to a closed port. When it returns, the neighbors on the path are resolved, and all earlier packets
// on the path have arrived.
func (l *lab) roundTrip(netns string, to netip.Addr) {
	l.t.Helper()
	if got := l.get(netns, "tcp", netip.AddrPortFrom(to, 9).String()); got != "refused" {
		l.t.Fatalf("a closed port of %s: %q", to, got)
	}
}

// TestSpoofedRepliesAreDropped checks that neither a host outside the cluster nor a task on another network
// can inject a packet into a connection between two tasks.
func TestSpoofedRepliesAreDropped(t *testing.T) {
	l := newLab(t, 2, false)
	node := l.nodes[0].netns
	l.in(node, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=2") // loose, as systemd sets it
	l.apply()
	a, b, other := l.task(0, "a", "front"), l.task(1, "b", "front"), l.task(0, "other", "back")
	l.apply()
	l.serveOn(l.netnsOf(b), "b", 81) // not 80, because the spoofing task must bind the same port
	for i, on := range []func(int) netip.Addr{l.addr4, l.addr6} {
		client, server := netip.AddrPortFrom(in(a, "front")[i], 4000), netip.AddrPortFrom(in(b, "front")[i], 81)
		l.ip(node, "route add default via %s", on(1))
		l.ip(l.client, "route add %s via %s", client.Addr(), on(101))
		c, err := l.dialBy(&net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(client)}, l.netnsOf(a), "udp", server.String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.request(c); err != nil {
			t.Fatal(err)
		}
		l.spoof(l.netnsOf(other), server, client, []byte("from another task"))
		l.spoof(l.client, server, client, []byte("from outside"))
		l.roundTrip(l.client, on(101))
		if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "b saw ") {
			t.Errorf("request from %s to %s got %q, %v", client, server, got, err)
		}
	}
}

// TestNestedFrames checks that a node cannot impersonate another node by nesting a forged frame inside its own frame.
// Nesting would hide the spoofed address from switches and cloud networks.
func TestNestedFrames(t *testing.T) {
	l := newLab(t, 3, false)
	l.apply()
	a, b := l.task(0, "a", "front"), l.task(1, "b", "front")
	l.apply()
	frame := forgedFrame(DefaultVNI, netip.AddrPortFrom(in(a, "front")[0], 4000), netip.AddrPortFrom(in(b, "front")[0], 80))
	l.spoof(l.nodes[2].netns, netip.AddrPortFrom(l.addr4(101), 4000), netip.AddrPortFrom(reserved.Tunnel4(2), DefaultPort), frame)
	l.roundTrip(l.nodes[2].netns, reserved.Tunnel4(2))
	if flows := l.nodes[1].flowsTo(t, b); len(flows) > 0 {
		t.Errorf("a node without a task in the network reached it: %v", flows)
	}
}

// TestFramesOfARemovedNode checks that a removed node cannot reach any task, even if the node keeps sending frames.
func TestFramesOfARemovedNode(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a, b := l.task(0, "a", "front"), l.task(1, "b", "front")
	l.apply()
	removed := l.nodes[1].netns
	l.nodes = l.nodes[:1]
	l.apply()
	for i, to := range in(a, "front") {
		l.spoof(l.netnsOf(b), netip.AddrPortFrom(in(b, "front")[i], 4000), netip.AddrPortFrom(to, 80), []byte("?"))
	}
	l.roundTrip(removed, l.addr4(101))
	if n := l.dropped(0, "drop VXLAN with spoofed source MAC"); n < 2 {
		t.Errorf("%d of the 2 spoofed frames were dropped", n)
	}
}

// TestRouterAdvertisementFromNodeIsIgnored checks that a node cannot become another node's IPv6 router.
func TestRouterAdvertisementFromNodeIsIgnored(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	router := l.nodes[1].netns
	l.ip(router, "addr add fe80::99/64 dev %s nodad", Overlay)
	l.in(router, "sysctl", "-qw", "net.ipv6.conf."+Overlay+".hop_limit=255")
	advertisement := [16]byte{0: 134, 7: 60} // a default router for 60 s (RFC 4861, 4.2)
	err := namespace.In(router, func() error {
		dev, err := net.InterfaceByName(Overlay)
		if err != nil {
			return err
		}
		fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		if err := unix.Bind(fd, &unix.SockaddrInet6{Addr: addr("fe80::99").As16(), ZoneId: uint32(dev.Index)}); err != nil {
			return err
		}
		return unix.Sendto(fd, advertisement[:], 0, &unix.SockaddrInet6{Addr: reserved.Tunnel6(1).As16()})
	})
	if err != nil {
		t.Fatal(err)
	}
	l.roundTrip(router, reserved.Tunnel6(1))
	if got := l.ip(l.nodes[0].netns, "-6 route show default"); got != "" {
		t.Errorf("the other node has the route %s", got)
	}
}
