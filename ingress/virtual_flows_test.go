package ingress

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/ingress/internal/desired"
)

// TestEndpointRemovedFromService removes an endpoint from its service while two clients are connected to the VIP. One
// client is the endpoint itself, and the other is on another node.
func TestEndpointRemovedFromService(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	client, a := l.task(0, "client", "front"), l.task(1, "a", "front")
	virtual := l.service(250, a)
	l.apply()
	count := func() int {
		t.Helper()
		n, err := l.nodes[1].plane.Connections(t.Context(), desired.TaskAddrs(a))
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	open := func(from Task, network string, to netip.Addr) net.Conn {
		t.Helper()
		c, err := l.dial(l.netnsOf(from), network, netip.AddrPortFrom(to, 80).String())
		if err != nil {
			t.Fatal(err)
		}
		if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "a ") {
			t.Fatalf("%s to %s: %q, %v", network, to, got, err)
		}
		return c
	}
	var tcp, udp []net.Conn
	for i, v := range virtual {
		open(a, "tcp", v) // a connection to itself is not counted
		tcp = append(tcp, open(client, "tcp", v), open(client, "tcp", in(a, "front")[i]))
		udp = append(udp, open(client, "udp", v))
	}
	if n := count(); n != len(tcp) {
		t.Errorf("%d connections to the task, want %d", n, len(tcp))
	}

	b := l.task(0, "b", "front")
	l.services = nil
	l.service(250, b)
	l.apply()
	for _, c := range tcp {
		if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "a ") {
			t.Errorf("the connection to %s returned %q, %v after a drained", c.RemoteAddr(), got, err)
		}
	}
	for _, c := range udp {
		if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "b ") {
			t.Errorf("the flow to %s returned %q, %v after a drained, want b", c.RemoteAddr(), got, err)
		}
	}
	for _, c := range tcp {
		c.Close()
	}
	for closed := time.Now(); count() != 0; {
		if time.Since(closed) > l.timeout {
			t.Fatalf("%d connections to the task remain %s after all were closed", count(), l.timeout)
		}
	}
}
