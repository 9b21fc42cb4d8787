package ingress

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/namespace"
)

// TestSegmentsFitANarrowUplink gives a node a route to the client that is narrower than its tasks' devices, as a public
// interface can be next to a private data path. The client's segments must fit that route, whichever side connects.
func TestSegmentsFitANarrowUplink(t *testing.T) {
	t.Parallel()
	const mtu, headers = 1300, 40
	l := newLab(t, 2, false)
	l.apply()
	local := l.task(0, "a")
	l.publish(8001, local)
	l.publish(8002, l.task(1, "b"))
	l.apply()
	l.ip(l.nodes[0].netns, "route add 10.77.0.1 dev e0 mtu %d", mtu)
	l.ip(l.nodes[0].netns, "route add fd77::1 dev e0 mtu %d", mtu)
	check := func(desc string, conn net.Conn, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", desc, err)
		}
		defer conn.Close()
		mss := 0
		raw, _ := conn.(*net.TCPConn).SyscallConn()
		_ = raw.Control(func(fd uintptr) { mss, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG) })
		if err != nil || mss > mtu-headers || mss < mtu-2*headers {
			t.Errorf("%s: the client's MSS is %d, %v", desc, mss, err)
		}
	}
	for _, addr := range []string{"10.77.0.101:8001", "10.77.0.101:8002", "[fd77::101]:8001", "[fd77::101]:8002"} {
		conn, err := l.dial(l.client, "tcp", addr)
		check(addr, conn, err)
	}
	var server net.Listener
	if err := namespace.In(l.client, func() (err error) { server, err = net.Listen("tcp", ":9000"); return err }); err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	outbound, err := l.dial(l.netnsOf(local), "tcp", "10.77.0.1:9000")
	if err != nil {
		t.Fatal(err)
	}
	defer outbound.Close()
	conn, err := server.Accept()
	check("outbound", conn, err)
}
