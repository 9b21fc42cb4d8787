package ingress

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/probe"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/ingress/traffic"
)

// TestTraffic checks that a connection is counted while open, and stays recorded after a reset
// deletes its conntrack entry. Health checks are neither counted nor recorded.
func TestTraffic(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	n, a, peer := l.nodes[0], l.task(0, "a", "front"), l.task(0, "peer", "front")
	l.publish(8001, a)
	l.apply()
	// Use a new meter each time, as after a daemon restart. The state is in the kernel.
	measure := func(addr netip.Addr) (got traffic.Traffic) {
		t.Helper()
		if err := namespace.In(n.netns, func() error {
			found, err := traffic.NewMeter(TaskLinkPrefix).Measure(t.Context(), desired.TaskAddrs(a))
			got = found[addr]
			return err
		}); err != nil {
			t.Fatal(err)
		}
		return got
	}
	published, private := in(a, "ingress"), in(a, "front")
	if got := measure(published[0]); got.Idle > time.Hour {
		t.Errorf("idle for %v on the first measurement", got.Idle)
	}

	for _, tt := range []struct {
		from, to string
		at       netip.Addr
		want     int
	}{
		{n.netns, netip.AddrPortFrom(published[0], 80).String(), published[0], 0},
		{n.netns, netip.AddrPortFrom(published[1], 80).String(), published[1], 0},
		{n.netns, "127.0.0.1:8001", published[0], 1},
		{l.client, "[fd77::101]:8001", published[1], 1},
		{l.netnsOf(peer), netip.AddrPortFrom(private[0], 80).String(), private[0], 1},
	} {
		c, err := l.dial(tt.from, "tcp", tt.to)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.request(c); err != nil {
			t.Fatal(err)
		}
		if got := measure(tt.at); got.Connections != tt.want {
			t.Errorf("while connected to %s: %+v, want %d connections", tt.to, got, tt.want)
		}
		if err := errors.Join(c.(*net.TCPConn).SetLinger(0), c.Close()); err != nil {
			t.Fatal(err)
		}
		if got := measure(tt.at); (got.Idle < time.Hour) != (tt.want > 0) {
			t.Errorf("after the connection to %s: %+v", tt.to, got)
		}
	}
	l.get(l.netnsOf(peer), "udp", netip.AddrPortFrom(private[1], 80).String())
	if got := measure(private[1]); got != (traffic.Traffic{}) {
		t.Errorf("with a UDP flow: %+v", got)
	}

	if err := n.plane.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	if tables := l.in(n.netns, "nft", "list", "tables"); strings.Contains(tables, "muster") {
		t.Errorf("left behind: %s", tables)
	}
}

// TestTrafficOfTheProxy checks that the proxy's connection to a task on its own node is not taken for a health check.
func TestTrafficOfTheProxy(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	addr, meter := in(l.task(0, "a", "front"), "ingress")[0], traffic.NewMeter(TaskLinkPrefix)
	l.apply()
	if err := namespace.In(l.nodes[0].netns, func() error {
		_, err := meter.Measure(t.Context(), []netip.Addr{addr})
		if err := errors.Join(err, unix.Setfsuid(ruleset.ProxyUID)); err != nil {
			return err
		}
		c, err := new(net.Dialer).DialContext(t.Context(), "tcp", netip.AddrPortFrom(addr, 80).String())
		if err := errors.Join(err, unix.Setfsuid(0)); err != nil {
			return err
		}
		open, err := traffic.NewMeter(TaskLinkPrefix).Measure(t.Context(), []netip.Addr{addr})
		err = errors.Join(err, c.(*net.TCPConn).SetLinger(0), c.Close())
		closed, failed := traffic.NewMeter(TaskLinkPrefix).Measure(t.Context(), []netip.Addr{addr})
		if open[addr].Connections != 1 || closed[addr].Idle > time.Hour {
			t.Errorf("while connected: %+v; afterward: %+v", open[addr], closed[addr])
		}
		return errors.Join(err, failed)
	}); err != nil {
		t.Fatal(err)
	}
}

// NAT changes the source port of a probe if another flow has the same addresses and ports.
func TestTranslatedProbeIsNoClient(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	a, peer := l.task(0, "a", "front"), l.task(0, "peer", "front")
	l.apply()
	addrs := in(a, "front")
	used := func() (ports []netip.AddrPort) {
		t.Helper()
		if err := namespace.In(l.nodes[0].netns, func() (err error) {
			ports, err = traffic.NewMeter(TaskLinkPrefix).UsedPorts(t.Context(), addrs)
			return err
		}); err != nil {
			t.Fatal(err)
		}
		return ports
	}
	used()
	l.in(l.netnsOf(peer), "nft", fmt.Sprintf("table ip host { chain c { type nat hook postrouting priority 100; tcp sport %d masquerade to :4000; }; }", reserved.ProbePort))
	l.in(l.netnsOf(a), "nft", "table ip host { chain c { type filter hook input priority 0; tcp sport 4000 counter; }; }")

	new(probe.Endpoints).Check(t.Context(), l.netnsOf(peer), []probe.Endpoint{{Name: "a", Addr: addrs[0], Ports: []uint16{5006}}})
	if rules := l.in(l.netnsOf(a), "nft", "list", "table", "ip", "host"); !strings.Contains(rules, "packets 1 ") {
		t.Fatalf("the task did not receive the translated probe:\n%s", rules)
	}
	if ports := used(); len(ports) > 0 {
		t.Errorf("the used ports are %v, want none", ports)
	}
}

// TestUsedPorts checks that a port counts as used during a connection and after it, and also if nothing listens there.
// A probe does not count.
func TestUsedPorts(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	a, peer := l.task(0, "a", "front"), l.task(0, "peer", "front")
	l.apply()
	for _, addr := range in(a, "front") {
		wantUsed := func(ports ...uint16) {
			t.Helper()
			if err := namespace.In(l.nodes[0].netns, func() error {
				used, err := traffic.NewMeter(TaskLinkPrefix).UsedPorts(t.Context(), []netip.Addr{addr})
				if !slices.EqualFunc(used, ports, func(to netip.AddrPort, port uint16) bool { return to == netip.AddrPortFrom(addr, port) }) {
					t.Errorf("the used ports of %s are %v, want %v", addr, used, ports)
				}
				return err
			}); err != nil {
				t.Fatal(err)
			}
		}
		c, err := l.dial(l.netnsOf(peer), "tcp", netip.AddrPortFrom(addr, 80).String())
		if err != nil {
			t.Fatal(err)
		}
		wantUsed(80)
		if _, err := l.dial(l.netnsOf(peer), "tcp", netip.AddrPortFrom(addr, 5005).String()); err == nil {
			t.Fatal("the task listens on port 5005")
		}
		if err := namespace.In(l.netnsOf(peer), func() error {
			prober := net.Dialer{LocalAddr: &net.TCPAddr{Port: reserved.ProbePort}, Timeout: time.Second}
			if _, err := prober.DialContext(t.Context(), "tcp", netip.AddrPortFrom(addr, 5006).String()); !errors.Is(err, unix.ECONNREFUSED) {
				return fmt.Errorf("the probe was not refused: %w", err)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		wantUsed(80, 5005)
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
