package ingress

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/ingress/internal/desired/desiredtest"
)

// TestHostNetworkOverlapIsReported checks that a node reports when a host network overlaps a task network, and ignores
// the data plane's own addresses and routes.
func TestHostNetworkOverlapIsReported(t *testing.T) {
	l := newLab(t, 2, true)
	l.apply()
	l.task(0, "a")
	l.apply()
	p, ns := Neighbourhood{l.nodes[0].plane}, l.nodes[0].netns
	if err := p.Overlapping(t.Context()); err != nil {
		t.Fatalf("before: %v", err)
	}
	subnet := l.want(0).Networks[0].Subnets[0]
	l.ip(ns, "addr add %s/24 dev e0", subnet.Addr().Next())
	if err := p.Overlapping(t.Context()); err == nil || !strings.Contains(err.Error(), "this host's network") {
		t.Errorf("a network: %v", err)
	}
	l.ip(ns, "addr del %s/24 dev e0", subnet.Addr().Next())
	const unassigned = "10.88.0.200"
	l.ip(ns, "route add %s/32 dev e0", unassigned)
	if err := p.Overlapping(t.Context()); err == nil || !strings.Contains(err.Error(), "this host's route to") {
		t.Errorf("a route: %v", err)
	}
	l.ip(ns, "route del %s/32 dev e0", unassigned)
	l.ip(ns, "route add %s dev e0", netip.PrefixFrom(subnet.Addr(), subnet.Bits()-1).Masked())
	if err := p.Overlapping(t.Context()); err != nil {
		t.Errorf("a wider route: %v", err)
	}
	if err := p.Covering(t.Context()); err == nil || !strings.Contains(err.Error(), "overlaps with the tasks'") {
		t.Errorf("a wider route: %v", err)
	}
}

// TestOverlappingNetworkIsSkipped checks that a node skips a network that overlaps a host network, unless a local task
// is attached to the network. The node still runs tasks in the other networks.
func TestOverlappingNetworkIsSkipped(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	p, ns := Neighbourhood{l.nodes[0].plane}, l.nodes[0].netns
	l.ip(ns, "addr add 10.1.0.99/24 dev e0")
	l.ip(l.client, "addr add 10.1.0.11/24 dev e0")
	a, b := l.task(1, "a", "front", "back"), l.task(0, "b", "back")
	l.service(250, a)
	l.apply()
	l.applyNode(0, true)
	if err := p.LeftOut(t.Context()); err == nil || !strings.HasPrefix(err.Error(), "this host's network 10.1.0.0/24 (e0) overlaps with 10.1.0.0/24 of network front") ||
		!strings.HasSuffix(err.Error(), "with another --subnet") {
		t.Errorf("it says %v", err)
	}
	if err := p.Overlapping(t.Context()); err != nil {
		t.Errorf("Overlapping = %v, want nil", err)
	}
	if got, want := l.get(l.netnsOf(b), "tcp", "10.2.0.10:80"), "a saw 10.2.0.11"; got != want {
		t.Errorf("in another network: %q, want %q", got, want)
	}
	l.serve(l.client, "client")
	if got, want := l.get(ns, "tcp", "10.1.0.11:80"), "client saw 10.1.0.99"; got != want {
		t.Errorf("node to another host: %q, want %q", got, want)
	}
	if lines := l.diff(0); len(lines) > 0 {
		t.Errorf("kernel state drifted: %q", lines)
	}

	l.taskNetns(l.nodes[0], "c")
	c := Task{ID: "c", Attachments: []Attachment{{Network: "ingress", Addrs: desiredtest.Addrs("ingress", 20)}, {Network: "front", Addrs: desiredtest.Addrs("front", 20)}}}
	if err := l.nodes[0].plane.Attach(t.Context(), c); !errdefs.IsFailedPrecondition(err) || !strings.Contains(err.Error(), "tasks on that network cannot run here") {
		t.Errorf("attach a task in the network: %v", err)
	}
	l.ip(ns, "addr del 10.1.0.99/24 dev e0")
	l.applyNode(0, true)
	if err := l.nodes[0].plane.Attach(t.Context(), c); err != nil {
		t.Errorf("after the host left the subnet: %v", err)
	}
	l.ip(ns, "addr add 10.1.0.99/24 dev e0")
	l.applyNode(0, true)
	if err := p.LeftOut(t.Context()); err != nil {
		t.Errorf("with a task in the network: %v", err)
	}
	if err := p.Overlapping(t.Context()); err == nil {
		t.Error("Overlapping = nil with a task in the network, want an error")
	}
}
