package ingress

import (
	"context"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/ingress/hold"
)

// TestHeldUntilThereIsAnEndpoint sends each datagram once, so a response proves that the original
// packet was held.
func TestHeldUntilThereIsAnEndpoint(t *testing.T) {
	l := newLab(t, 2, false)
	l.timeout = 30 * time.Second
	n, woken := l.nodes[0], make(chan string, 100)
	n.plane.holder = hold.New(hold.Config{Netns: n.netns, Log: n.plane.log, Wake: func(_ context.Context, ids []string) error {
		for _, id := range ids {
			woken <- id
		}
		return nil
	}})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { n.plane.holder.Run(t.Context()) })
	l.apply()
	peer, outsider, a := l.task(0, "peer", "front"), l.task(0, "stranger"), l.task(1, "a", "front")
	routeTo := func(id string, to ...Task) []netip.Addr {
		l.ports, l.services = nil, nil
		l.publish(8001, to...)
		virtual := l.service(250, to...)
		l.ports[0].OnDemand, l.ports[1].OnDemand, l.services[0].OnDemand = id, id, id
		return virtual
	}
	virtual := routeTo("web", a)
	l.apply() // the task's node now accepts connections
	apply := func() {
		t.Helper()
		n.plane.Set(l.want(0))
		if err := n.plane.apply(t.Context(), false); err != nil {
			t.Fatal(err)
		}
	}
	four, six := netip.AddrPortFrom(virtual[0], 80).String(), netip.AddrPortFrom(virtual[1], 80).String()

	for _, tt := range []struct{ from, network, to string }{
		// Test TCP first. The queue may not be open yet, and only TCP retransmits a dropped packet.
		{l.client, "tcp", "10.77.0.101:8001"},
		{l.client, "udp", "10.77.0.101:8001"},
		{l.client, "udp", "[fd77::101]:8001"},
		{n.netns, "udp", "127.0.0.1:8001"},
		{l.netnsOf(peer), "udp", four},
		{l.netnsOf(peer), "tcp", six},
	} {
		id, resp := tt.network+" to "+tt.to, make(chan string, 1)
		routeTo(id)
		apply()
		running.Go(func() { resp <- l.get(tt.from, tt.network, tt.to) })
		for requested := ""; requested != id; {
			select {
			case requested = <-woken:
			case got := <-resp:
				t.Fatalf("%s was not held: %s", id, got)
			}
		}
		routeTo(id, a)
		apply()
		if got := <-resp; !strings.HasPrefix(got, "a saw ") {
			t.Errorf("%s: %s", id, got)
		}
	}

	routeTo("web")
	l.limit(netip.Prefix{}, netip.MustParsePrefix("192.0.2.0/24"))
	for from, to := range map[string]string{l.client: "10.77.0.101:8001", l.netnsOf(outsider): four} {
		if got := l.get(from, "tcp", to); !strings.Contains(got, forbidden[0]) {
			t.Errorf("disallowed client to %s: %s, want prohibited", to, got)
		}
	}
	if lines := l.diff(0); len(lines) > 0 {
		t.Errorf("kernel state drifted: %q", lines)
	}
	l.in(n.netns, "nft", "list", "table", "ip", "muster")
	routeTo("")
	apply()
	if got := l.get(l.client, "tcp", "10.77.0.101:8001"); got != "refused" {
		t.Errorf("no longer on demand: %s", got)
	}
}
