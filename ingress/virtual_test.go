package ingress

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ti-mo/conntrack"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/echo"
	"github.com/muster/muster/ingress/internal/desired/desiredtest"
	"github.com/muster/muster/ingress/internal/tunnel"
	"github.com/muster/muster/ingress/namespace"
)

// service adds a service with these tasks to the network "front". Its VIPs end in the given number.
// It returns the IPv4 and IPv6 VIPs.
func (l *lab) service(number int, tasks ...Task) []netip.Addr {
	const network = "front"
	s := Service{Network: network}
	for _, n := range desiredtest.LabNetworks() {
		if n.ID == network {
			four := n.Subnets[0].Addr().As4()
			four[3] = byte(number)
			s.Virtual = []netip.Addr{netip.AddrFrom4(four), netip.MustParseAddr(fmt.Sprintf("%s%d", n.Subnets[1].Addr(), number))}
		}
	}
	for _, t := range tasks {
		s.Endpoints = append(s.Endpoints, in(t, network)...)
	}
	l.services = append(l.services, s)
	return s.Virtual
}

// in returns the task's addresses in a network, IPv4 and IPv6.
func in(t Task, network string) []netip.Addr {
	for _, a := range t.Attachments {
		if a.Network == network {
			return a.Addrs
		}
	}
	return nil
}

// TestVirtualAddresses connects to services by VIP, in both families.
func TestVirtualAddresses(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	client, outsider := l.task(0, "client", "front"), l.task(0, "stranger", "back")
	a, b := l.task(0, "a", "front"), l.task(1, "b", "front", "back")
	both, none := l.service(250, a, b), l.service(251)
	l.apply()
	for i, virtual := range both {
		for _, network := range []string{"tcp", "udp"} {
			at, got := netip.AddrPortFrom(virtual, 80).String(), make(map[string]int)
			for range 4 {
				got[l.get(l.netnsOf(client), network, at)]++
			}
			for _, name := range []string{"a", "b"} {
				if want := fmt.Sprintf("%s saw %s", name, in(client, "front")[i]); got[want] != 2 {
					t.Errorf("4 requests to %s over %s: %v, want %q twice", at, network, got, want)
				}
			}
			for range 2 { // one of the two connections returns to the calling task
				if got := l.get(l.netnsOf(a), network, at); !strings.Contains(got, " saw ") {
					t.Errorf("endpoint to %s over %s: %q", at, network, got)
				}
			}
			if got := l.get(l.netnsOf(client), network, netip.AddrPortFrom(none[i], 80).String()); got != "refused" {
				t.Errorf("a service without endpoints, over %s: %q, want refused", network, got)
			}
			start := time.Now()
			for _, elsewhere := range []string{l.netnsOf(outsider), l.nodes[0].netns} {
				if got := l.get(elsewhere, network, at); strings.Contains(got, " saw ") || time.Since(start) >= l.timeout {
					t.Errorf("client outside the network to %s over %s: %q after %s, want an immediate error", at, network, got, time.Since(start))
				}
			}
		}
		err := namespace.In(l.netnsOf(client), func() error {
			_, err := echo.Answered(t.Context(), []echo.Request{{To: virtual, Size: tunnel.SmallEcho}})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		pings := slices.Concat(l.nodes[0].flowsTo(t, a), l.nodes[0].flowsTo(t, b))
		if !slices.ContainsFunc(pings, func(f conntrack.Flow) bool {
			icmp := f.TupleOrig.Proto.Protocol == unix.IPPROTO_ICMP || f.TupleOrig.Proto.Protocol == unix.IPPROTO_ICMPV6
			return icmp && f.TupleOrig.IP.DestinationAddress == virtual && f.Status.SeenReply()
		}) {
			t.Errorf("no endpoint answered a ping of %s", virtual)
		}
	}
	l.serveOn(l.netnsOf(a), "a", 6379)
	l.services = nil
	l.service(250, a)
	l.apply()
	if got := l.get(l.netnsOf(client), "tcp", netip.AddrPortFrom(both[0], 6379).String()); !strings.HasPrefix(got, "a saw") {
		t.Errorf("another port, via the remaining endpoint: %q", got)
	}
	if lines := l.diff(0); len(lines) > 0 {
		t.Errorf("kernel state drifted: %q", lines)
	}
}
