package ingress

import (
	"net/netip"
	"testing"

	"github.com/muster/muster/ingress/internal/desired/desiredtest"
)

// TestGatewayWithAnOwner checks that host number 1 of a subnet works like any other address once it has an owner.
func TestGatewayWithAnOwner(t *testing.T) {
	first := desiredtest.Addrs("front", 1)
	start := func(t *testing.T) (l *lab, near, far Task) {
		t.Helper()
		t.Parallel()
		l = newLab(t, 2, false)
		l.apply()
		near, far = l.task(0, "near", "front"), l.task(1, "far", "front")
		l.apply()
		return l, near, far
	}
	expectNoDrift := func(l *lab) {
		l.t.Helper()
		for i := range l.nodes {
			if lines := l.diff(i); len(lines) > 0 {
				l.t.Errorf("kernel state drifted: %q", lines)
			}
		}
	}
	t.Run("VIP", func(t *testing.T) {
		l, near, far := start(t)
		l.services = []Service{{Network: "front", Virtual: first, Endpoints: in(far, "front")}}
		l.apply()
		l.expect(l.netnsOf(near), first, 80, "far saw", in(near, "front")...)
		expectNoDrift(l)
	})
	t.Run("task", func(t *testing.T) {
		l, near, far := start(t)
		owner := Task{ID: "owner", Attachments: []Attachment{{Network: "ingress", Addrs: desiredtest.Addrs("ingress", 20)}, {Network: "front", Addrs: first}}}
		netns := l.taskNetns(l.nodes[0], owner.ID)
		if err := l.nodes[0].plane.Attach(t.Context(), owner); err != nil {
			t.Fatal(err)
		}
		l.nodes[0].tasks = append(l.nodes[0].tasks, owner)
		l.serve(netns, owner.ID)
		l.apply()
		for _, from := range []Task{near, far} {
			l.expect(l.netnsOf(from), first, 80, "owner saw", in(from, "front")...)
		}
		expectNoDrift(l)
	})
	for name, hosts := range map[string][2]string{"node": {"10.88.0.1", "10.88.0.99"}, "router": {"10.88.0.99", "10.88.0.1"}} {
		t.Run(name, func(t *testing.T) {
			l, _, _ := start(t)
			node, other := netip.MustParseAddr(hosts[0]), netip.MustParseAddr(hosts[1])
			l.ip(l.nodes[0].netns, "addr add %s/25 dev e0", node)
			l.ip(l.client, "addr add %s/25 dev e0", other)
			l.serve(l.nodes[0].netns, "node")
			l.applyNode(0, true)
			l.expect(l.client, []netip.Addr{node}, 80, "node saw", other)
			expectNoDrift(l)
		})
	}
}
