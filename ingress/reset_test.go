package ingress

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/muster/muster/ingress/namespace"
)

// TestSourcePortReuseAfterReset checks that a connection reset by its task leaves no state behind. The client's next
// connection from the same port must go to a task that accepts connections, not to the exiting task.
func TestSourcePortReuseAfterReset(t *testing.T) {
	l := newLab(t, 3, false)
	l.apply()
	exiting, b := l.task(1, "a"), l.task(2, "b")
	var resets net.Listener
	err := namespace.In(l.netnsOf(exiting), func() (err error) {
		resets, err = net.Listen("tcp", ":81")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer resets.Close()
	go func() {
		for {
			c, err := resets.Accept()
			if err != nil {
				return
			}
			c.Read(make([]byte, 1))       //nolint:errcheck // the client detects a failure
			c.(*net.TCPConn).SetLinger(0) //nolint:errcheck // as above
			c.Close()
		}
	}()
	for port, called := range map[uint16]netip.Addr{8001: l.addr4(101), 8002: l.addr6(101)} {
		l.ports = nil
		l.publish(port, exiting)
		for i := range l.ports {
			e := &l.ports[i].Endpoints[0]
			e.Addr4, e.Addr6 = netip.AddrPortFrom(e.Addr4.Addr(), 81), netip.AddrPortFrom(e.Addr6.Addr(), 81)
		}
		l.apply()
		address := netip.AddrPortFrom(called, port).String()
		first, err := l.dial(l.client, "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		if resp, err := l.request(first); err == nil || !strings.Contains(err.Error(), "reset") {
			t.Fatalf("the task returned %q, %v; want a connection reset", resp, err)
		}
		first.Close()

		l.ports = nil
		l.publish(port, b)
		l.apply()
		again, err := l.dialBy(&net.Dialer{LocalAddr: first.LocalAddr()}, l.client, "tcp", address)
		if err != nil {
			t.Fatalf("from the same port, through %s: %v", called, err)
		}
		if resp, err := l.request(again); !strings.HasPrefix(resp, "b saw ") {
			t.Errorf("from the same port, through %s: got %q, %v, want a response from b", called, resp, err)
		}
	}
}
