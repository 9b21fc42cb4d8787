package ingress

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/plan"
)

// TestTasksReachOnlyPublishedPortsOfOtherNodes has tasks call other nodes by their host addresses. The tasks must reach
// only published ports.
func TestTasksReachOnlyPublishedPortsOfOtherNodes(t *testing.T) {
	l := newLab(t, 3, false)
	l.apply()
	a, vault := l.task(0, "a", "front"), l.task(0, "vault", "vault")
	b, c := l.task(1, "b"), l.task(2, "c")
	l.publish(8001, a)
	l.publish(8002, b)
	l.publish(8003, c)
	l.publish(8004)
	// An address that every host has.
	for _, n := range l.nodes {
		l.ip(n.netns, "link add docker0 type bridge")
		l.ip(n.netns, "link set docker0 up")
		l.ip(n.netns, "addr add 172.17.0.1/16 dev docker0")
		n.Addrs = append(n.Addrs, addr("172.17.0.1"))
	}
	l.apply()
	host := l.want(1)
	host.Ports = append(host.Ports, Port{Protocol: unix.IPPROTO_TCP, Published: 9100, HostMode: true, Endpoints: []Endpoint{endpoint(b)}})
	l.nodes[1].plane.Set(host)
	if err := l.nodes[1].plane.apply(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	for _, n := range l.nodes {
		l.serve(n.netns, n.ID)
	}
	l.serve(l.client, "client")
	for i, hostAddr := range []netip.Addr{l.addr4(102), l.addr6(102)} {
		tunnel := plan.Overlay{Name: Overlay, IPv6: true}.Tunnels(2)[i].String()
		for name, tt := range map[string]struct {
			from Task
			port uint16
			want string
		}{
			"open host port":                                {a, 80, forbidden[i]},
			"closed host port":                              {a, 22, forbidden[i]},
			"published, task on the called node":            {a, 8002, "b saw " + in(a, "ingress")[i].String()},
			"published, task on another node":               {a, 8003, "c saw " + tunnel},
			"published, task is the caller":                 {a, 8001, "a saw " + tunnel},
			"published, without a task":                     {a, 8004, "refused"},
			"confined task, host port":                      {vault, 80, forbidden[i]},
			"confined task, published port":                 {vault, 8002, "b saw " + in(vault, "ingress")[i].String()},
			"confined task, published port of a local task": {vault, 8001, "a saw " + tunnel},
		} {
			for _, network := range []string{"tcp", "udp"} {
				if got := l.get(l.netnsOf(tt.from), network, netip.AddrPortFrom(hostAddr, tt.port).String()); !strings.Contains(got, tt.want) {
					t.Errorf("%s, %s to %s port %d over %s: %q, want %q", name, tt.from.ID, hostAddr, tt.port, network, got, tt.want)
				}
			}
		}
		if got, want := l.get(l.netnsOf(a), "tcp", netip.AddrPortFrom(hostAddr, 9100).String()), "b saw "+in(a, "ingress")[i].String(); got != want {
			t.Errorf("a port published only on that node: %q, want %q", got, want)
		}
		if got := l.get(l.nodes[0].netns, "tcp", netip.AddrPortFrom(hostAddr, 80).String()); !strings.HasPrefix(got, "n2 saw ") {
			t.Errorf("the other node itself: %q", got)
		}
	}
	// An address that every host has refers to the local node.
	if got, want := l.get(l.netnsOf(a), "tcp", "172.17.0.1:8002"), "b saw "+in(a, "ingress")[0].String(); got != want {
		t.Errorf("a published port via an address that all nodes have: %q, want %q", got, want)
	}
	if lines := l.diff(0); len(lines) > 0 {
		t.Errorf("kernel state drifted: %q", lines)
	}
}

// TestAddressMovesBetweenNodes moves an address from node to node, as keepalived does.
func TestAddressMovesBetweenNodes(t *testing.T) {
	l := newLab(t, 3, false)
	l.apply()
	a, moving := l.task(0, "a"), addr("10.77.0.200")
	l.publish(8001, a)
	for _, n := range l.nodes {
		l.serve(n.netns, n.ID)
	}
	for _, i := range []int{1, 2, 0} {
		n := l.nodes[i]
		l.ip(n.netns, "addr add %s/32 dev e0", moving)
		before, found := n.Addrs, n.Found
		n.Addrs, n.Found = append(slices.Clip(n.Addrs), moving), append(slices.Clip(n.Found), moving)
		l.apply()
		if got := l.get(l.netnsOf(a), "tcp", "10.77.0.200:8001"); !strings.HasPrefix(got, "a saw ") {
			t.Errorf("a published port where %s has the address: %q", n.ID, got)
		}
		if got := l.get(l.netnsOf(a), "tcp", "10.77.0.200:80"); !strings.Contains(got, forbidden[0]) {
			t.Errorf("a host service on %s, which has the address: %q", n.ID, got)
		}
		l.ip(n.netns, "addr del %s/32 dev e0", moving)
		n.Addrs, n.Found = before, found
	}
}

// TestNodeCannotClaimExternalAddress has a node report an external host's address as its own. The node must receive
// none of the task traffic to that address.
func TestNodeCannotClaimExternalAddress(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a := l.task(0, "a", "front")
	l.publish(8001, l.task(1, "b"))
	l.serve(l.client, "client")
	outside := l.addr4(1)
	l.nodes[1].Addrs = append(l.nodes[1].Addrs, outside)
	l.apply()
	if got := l.get(l.netnsOf(a), "tcp", netip.AddrPortFrom(outside, 80).String()); !strings.HasPrefix(got, "client saw ") {
		t.Errorf("an external host whose address a node claims: %q", got)
	}
	if got := l.get(l.netnsOf(a), "tcp", netip.AddrPortFrom(outside, 8001).String()); strings.HasPrefix(got, "b saw ") {
		t.Errorf("a published port via that address: %q", got)
	}
}
