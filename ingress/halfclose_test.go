package ingress

import (
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/traffic"
)

const halfClosedTimeout = "net.netfilter.nf_conntrack_tcp_timeout_close_wait"

// manualPort is a port of a task on which a test accepts connections itself. The mesh publishes it as port 8001.
const manualPort = 81

// listenManually listens on manualPort in a task, and publishes it.
func (l *lab) listenManually(task Task) (listener *net.TCPListener) {
	l.t.Helper()
	err := namespace.In(l.netnsOf(task), func() (err error) {
		listener, err = net.ListenTCP("tcp", &net.TCPAddr{Port: manualPort})
		return err
	})
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _ = listener.Close() })
	l.publish(8001, task)
	e := &l.ports[0].Endpoints[0]
	e.Addr4, e.Addr6 = netip.AddrPortFrom(e.Addr4.Addr(), manualPort), netip.AddrPortFrom(e.Addr6.Addr(), manualPort)
	l.apply()
	return listener
}

// connect returns both ends of a new connection to a listener.
func (l *lab) connect(d *net.Dialer, from string, to netip.AddrPort, listener *net.TCPListener) (client, server *net.TCPConn) {
	l.t.Helper()
	c, err := l.dialBy(d, from, "tcp", to.String())
	if err != nil {
		l.t.Fatalf("connect to %s: %v", to, err)
	}
	_ = listener.SetDeadline(time.Now().Add(l.timeout))
	if server, err = listener.AcceptTCP(); err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _, _ = c.Close(), server.Close() })
	return c.(*net.TCPConn), server
}

// halfClose closes one direction of a connection, and waits until the other end has received that.
func (l *lab) halfClose(from, to *net.TCPConn) {
	l.t.Helper()
	if err := from.CloseWrite(); err != nil {
		l.t.Fatal(err)
	}
	_ = to.SetReadDeadline(time.Now().Add(l.timeout))
	if _, err := io.ReadAll(to); err != nil {
		l.t.Fatal(err)
	}
}

// TestHalfClosedConnectionGetsLateResponse closes the client's side. The task, which is on another node, responds only
// after the host's own conntrack timeout. That timeout is shortened from 60 s to 1 s here.
func TestHalfClosedConnectionGetsLateResponse(t *testing.T) {
	const responseDelay = 2500 * time.Millisecond
	l := newLab(t, 2, false)
	l.apply()
	slow, caller := l.task(1, "a", "front"), l.task(0, "b", "front")
	vips := l.service(250, slow)
	listener := l.listenManually(slow)
	for i, n := range l.nodes {
		l.in(n.netns, "sysctl", "-qw", halfClosedTimeout+"=1")
		l.applyNode(i, true)
	}

	servers := make(map[*net.TCPConn]*net.TCPConn)
	for to, from := range map[netip.AddrPort]string{
		netip.AddrPortFrom(l.addr4(101), 8001):  l.client,
		netip.AddrPortFrom(l.addr6(101), 8001):  l.client,
		netip.AddrPortFrom(vips[0], manualPort): l.netnsOf(caller),
		netip.AddrPortFrom(vips[1], manualPort): l.netnsOf(caller),
	} {
		client, server := l.connect(&net.Dialer{}, from, to, listener)
		l.halfClose(client, server)
		servers[client] = server
	}
	time.Sleep(responseDelay)
	for client, server := range servers {
		_, _ = io.WriteString(server, "late") // the client detects a failure
		_ = server.Close()
		_ = client.SetReadDeadline(time.Now().Add(l.timeout))
		if response, err := io.ReadAll(client); string(response) != "late" {
			t.Errorf("the response through %s is %q, %v", client.RemoteAddr(), response, err)
		}
	}
}

func TestHigherHalfClosedTimeoutRemains(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	l.in(l.nodes[0].netns, "sysctl", "-qw", halfClosedTimeout+"=7200")
	if diff := l.diff(0); len(diff) > 0 {
		t.Errorf("the higher value counts as a difference: %v", diff)
	}
	l.applyNode(0, true)
	if got := strings.TrimSpace(l.in(l.nodes[0].netns, "sysctl", "-n", halfClosedTimeout)); got != "7200" {
		t.Errorf("the timeout is %s, want 7200", got)
	}
}

// TestHalfClosedConnectionCountsUntilTheTaskHasClosedIt checks the counts that drains and autoscaling use.
func TestHalfClosedConnectionCountsUntilTheTaskHasClosedIt(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	task, n, published := l.task(1, "a"), l.nodes[1], netip.AddrPortFrom(l.addr4(101), 8001)
	listener := l.listenManually(task)
	count := func() (drain, load int) {
		err := namespace.In(n.netns, func() error {
			found, err := traffic.NewMeter(TaskLinkPrefix).Measure(t.Context(), desired.TaskAddrs(task))
			load = found[in(task, "ingress")[0]].Connections
			return err
		})
		if err == nil {
			drain, err = n.plane.Connections(t.Context(), desired.TaskAddrs(task))
		}
		if err != nil {
			t.Fatal(err)
		}
		return drain, load
	}
	await := func(want int, when string) {
		t.Helper()
		for deadline := time.Now().Add(15 * time.Second); ; time.Sleep(20 * time.Millisecond) { // a connection takes 5 s to become idle
			if drain, load := count(); drain == want && load == want {
				return
			} else if time.Now().After(deadline) {
				t.Fatalf("%s, a drain counts %d connections and autoscaling %d, want %d", when, drain, load, want)
			}
		}
	}

	client, server := l.connect(&net.Dialer{}, l.client, published, listener)
	l.halfClose(client, server)
	pooled, closing := l.connect(&net.Dialer{}, l.client, published, listener)
	await(2, "while the task may respond to both clients")
	l.halfClose(closing, pooled)
	await(1, "after the task has closed a connection that its client keeps")
	for _, timeout := range []string{"3600", "7200"} {
		l.in(n.netns, "sysctl", "-qw", halfClosedTimeout+"="+timeout)
		if _, err := io.WriteString(pooled, "upload"); err != nil {
			t.Fatal(err)
		}
		await(2, "while a client sends on a connection that the task has closed")
		await(1, "after the client has stopped sending")
	}
}

// TestSourcePortReuseWhileHalfClosed lets a client forget a half-closed connection, as a NAT router does.
func TestSourcePortReuseWhileHalfClosed(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	listener, published := l.listenManually(l.task(1, "a")), netip.AddrPortFrom(l.addr4(101), 8001)
	for _, closedByTask := range []bool{false, true} {
		client, server := l.connect(&net.Dialer{}, l.client, published, listener)
		if closedByTask {
			l.halfClose(server, client)
		} else {
			l.halfClose(client, server)
		}
		l.in(l.client, "nft", "add table ip silent; add chain ip silent out { type filter hook output priority 0; }; add rule ip silent out tcp flags & rst != 0 drop")
		_ = client.SetLinger(0)
		_ = client.Close()
		l.in(l.client, "nft", "delete table ip silent")

		client, server = l.connect(&net.Dialer{LocalAddr: client.LocalAddr()}, l.client, published, listener)
		l.halfClose(server, client)
	}
}
