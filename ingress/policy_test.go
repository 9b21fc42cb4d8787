package ingress

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/namespace"
)

// callers returns a Caller with the tasks' addresses in the network front.
func callers(to Listener, tasks ...Task) Caller {
	c := Caller{To: to}
	for _, t := range tasks {
		for _, a := range in(t, "front") {
			c.From = append(c.From, cidr.Host(a))
		}
	}
	return c
}

// TestNetworkPolicy has tasks of one network call db, whose network policy allows only some of the callers. The tasks
// call db's task address and db's VIP, over both families.
func TestNetworkPolicy(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	app, web, clerk := l.task(0, "app", "front"), l.task(0, "web", "front"), l.task(0, "clerk", "front")
	db, near := l.task(1, "db", "front"), l.task(1, "near", "front")
	l.serveOn(l.netnsOf(db), "db", 81)
	virtual := l.service(250, db)
	l.publish(8001, db)
	tcp81 := Listener{Protocol: unix.IPPROTO_TCP, Port: 81}
	guard := func(c ...Caller) {
		l.nodes[1].guards = []Guard{{Tasks: in(db, "front"), Callers: append(c, callers(Listener{}, db))}}
		l.apply()
	}
	guard(callers(Listener{}, app), callers(tcp81, clerk, app))
	for i := range 2 {
		for _, to := range []netip.Addr{in(db, "front")[i], virtual[i]} {
			for name, tt := range map[string]struct {
				from Task
				port uint16
				want string
			}{
				"allowed client":                      {app, 80, "db saw " + in(app, "front")[i].String()},
				"denied client":                       {web, 80, forbidden[i]},
				"denied client on the same node":      {near, 80, forbidden[i]},
				"client allowed only on another port": {clerk, 80, forbidden[i]},
				"client allowed on this port":         {clerk, 81, "db saw " + in(clerk, "front")[i].String()},
				"its own service":                     {db, 80, "db saw "},
			} {
				if got := l.get(l.netnsOf(tt.from), "tcp", netip.AddrPortFrom(to, tt.port).String()); !strings.Contains(got, tt.want) {
					t.Errorf("%s calls %s port %d: %q, want %q", name, to, tt.port, got, tt.want)
				}
			}
		}
		node := []netip.Addr{l.addr4(101), l.addr6(101)}[i]
		if got := l.get(l.netnsOf(web), "tcp", netip.AddrPortFrom(node, 8001).String()); !strings.HasPrefix(got, "db saw ") {
			t.Errorf("disallowed client via the published port: %q, want a response from db", got)
		}
	}
	if lines := l.diff(1); len(lines) > 0 {
		t.Errorf("kernel state drifted: %q", lines)
	}

	dial := func(from Task, network string) net.Conn {
		t.Helper()
		c, err := l.dial(l.netnsOf(from), network, netip.AddrPortFrom(virtual[0], 80).String())
		if err != nil {
			t.Fatal(err)
		}
		if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "db saw ") {
			t.Fatalf("%q, %v", got, err)
		}
		return c
	}
	guard(callers(Listener{}, app, web))
	stay, leave := []net.Conn{dial(web, "tcp"), dial(web, "udp")}, []net.Conn{dial(app, "tcp"), dial(app, "udp")}
	guard(callers(Listener{}, web))
	for _, c := range stay {
		if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "db saw ") {
			t.Errorf("client that is still allowed, over %s: %q, %v", c.LocalAddr().Network(), got, err)
		}
	}
	for _, c := range leave {
		start := time.Now()
		if got, err := l.request(c); err == nil || time.Since(start) > l.timeout/2 {
			t.Errorf("client that is no longer allowed, over %s: %q, %v after %s, want an immediate error", c.LocalAddr().Network(), got, err, time.Since(start))
		}
	}
}

// TestRevokedCallerReceivesNothing checks that a revoked caller's connection is cut, even if the
// called task sends first.
func TestRevokedCallerReceivesNothing(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	app, db := l.task(0, "app", "front"), l.task(1, "db", "front")
	var tasks net.Listener
	if err := namespace.In(l.netnsOf(db), func() (err error) {
		tasks, err = net.Listen("tcp", ":82")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer tasks.Close()
	guard := func(may ...Task) {
		l.nodes[1].guards = []Guard{{Tasks: in(db, "front"), Callers: []Caller{callers(Listener{}, append(may, db)...)}}}
		l.apply()
	}
	for _, a := range in(db, "front") {
		guard(app)
		client, err := l.dial(l.netnsOf(app), "tcp", netip.AddrPortFrom(a, 82).String())
		if err != nil {
			t.Fatal(err)
		}
		server, err := tasks.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		guard()
		if _, err := server.Write([]byte("news")); err != nil {
			t.Fatal(err)
		}
		buf, now := make([]byte, 8), time.Now()
		if err := errors.Join(server.SetReadDeadline(now.Add(l.timeout)), client.SetReadDeadline(now.Add(l.timeout/10))); err != nil {
			t.Fatal(err)
		}
		if _, err := server.Read(buf); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("the task at %s got %v, want a reset", a, err)
		}
		if n, err := client.Read(buf); err == nil {
			t.Errorf("a client no longer allowed to reach %s received %q", a, buf[:n])
		}
	}
}
