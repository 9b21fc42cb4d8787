package ingress

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/plan"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
)

// forbidden is the error text that a denied client gets, by address family.
var forbidden = [2]string{"no route to host", "permission denied"}

// TestIsolation has tasks call each other, nodes and the outside, over both families.
func TestIsolation(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	front, back, isolated := l.task(0, "front", "front"), l.task(0, "back", "back"), l.task(0, "alone")
	front2, both := l.task(1, "front2", "front"), l.task(1, "both", "front", "back")
	vault, vault2, mixed := l.task(0, "vault", "vault"), l.task(1, "vault2", "vault"), l.task(1, "mixed", "vault", "front")
	l.publish(8001, back)
	l.publish(8002, vault)
	l.apply()
	l.serve(l.client, "client")
	for _, n := range l.nodes {
		l.serve(n.netns, n.ID)
	}
	for i := range 2 {
		node, outside, gateway := l.addr4(101), l.addr4(1), reserved.Gateway4()
		if i == 1 {
			node, outside, gateway = l.addr6(101), l.addr6(1), reserved.Tunnel6(1)
		}
		tests := map[string]struct {
			from Task
			to   netip.Addr
			port int
			want string
		}{
			"same network":                                      {front, in(front2, "front")[i], 80, "front2 saw " + in(front, "front")[i].String()},
			"server in two networks":                            {back, in(both, "back")[i], 80, "both saw " + in(back, "back")[i].String()},
			"different network":                                 {front, in(back, "back")[i], 80, forbidden[i]},
			"different network, remote task":                    {front, in(both, "back")[i], 80, forbidden[i]},
			"to an ingress address":                             {front, in(isolated, "ingress")[i], 80, forbidden[i]},
			"to a remote ingress address":                       {front, in(front2, "ingress")[i], 80, forbidden[i]},
			"no user network, to a task":                        {isolated, in(front, "front")[i], 80, forbidden[i]},
			"no user network, to a published port":              {isolated, node, 8001, "back saw " + in(isolated, "ingress")[i].String()},
			"no user network, to an external host":              {isolated, outside, 80, "client saw " + node.String()},
			"to a host port":                                    {front, node, 80, forbidden[i]},
			"to the gateway":                                    {front, gateway, 80, forbidden[i]},
			"within an internal network":                        {vault, in(vault2, "vault")[i], 80, "vault2 saw " + in(vault, "vault")[i].String()},
			"internal, to an external host":                     {vault, outside, 80, forbidden[i]},
			"internal, to a published port":                     {vault, node, 8001, "back saw " + in(vault, "ingress")[i].String()},
			"internal and regular network, to the regular one":  {mixed, in(front, "front")[i], 80, "front saw " + in(mixed, "front")[i].String()},
			"internal and regular network, to an external host": {mixed, outside, 80, "client saw "},
		}
		for name, tt := range tests {
			for _, network := range []string{"tcp", "udp"} {
				if got := l.get(l.netnsOf(tt.from), network, netip.AddrPortFrom(tt.to, uint16(tt.port)).String()); !strings.Contains(got, tt.want) {
					t.Errorf("%s, %s to %s by %s: %q, want %q", name, tt.from.ID, tt.to, network, got, tt.want)
				}
			}
		}
		if got, want := l.get(l.client, "tcp", netip.AddrPortFrom(node, 8002).String()), "vault saw "+outside.String(); got != want {
			t.Errorf("client to a task without egress, via a published port: %q, want %q", got, want)
		}
		from := &net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(in(mixed, "vault")[i], 0))}
		if _, err := l.dialBy(from, l.netnsOf(mixed), "tcp", netip.AddrPortFrom(outside, 80).String()); err == nil || !strings.Contains(err.Error(), forbidden[i]) {
			t.Errorf("egress via an internal network: %v, want %s", err, forbidden[i])
		}
	}
}

// TestHostAccess checks that a task in a network with host access can reach its own node, but not other nodes. The
// access starts as soon as the task is attached, and ends when the task leaves that network.
func TestHostAccess(t *testing.T) {
	l := newLab(t, 2, false)
	l.networks[2].HostAccess = true // the network "back"
	l.apply()
	for _, n := range l.nodes {
		l.serve(n.netns, n.ID)
	}
	calls := func(stage string, from Task, node int, want [2]string) {
		t.Helper()
		for i, to := range []netip.Addr{l.addr4(node), l.addr6(node)} {
			if got := l.get(l.netnsOf(from), "tcp", netip.AddrPortFrom(to, 80).String()); !strings.Contains(got, want[i]) {
				t.Errorf("%s, to %s: %q, want %q", stage, to, got, want[i])
			}
		}
	}
	a, b := l.task(0, "a", "front", "back"), l.task(0, "b", "front")
	calls("as soon as it is attached", a, 101, [2]string{"n1 saw 10.88.0.10", "n1 saw fd88::10"})
	l.apply()
	calls("another node", a, 102, forbidden)
	calls("of another network", b, 101, forbidden)
	l.nodes[0].tasks = []Task{{ID: a.ID, Attachments: a.Attachments[:2]}, b}
	l.apply()
	calls("after it left the network", a, 101, forbidden)
}

// TestTaskIsConfinedFromAttach checks that a confined task has no external access even before the
// node's desired state lists it.
func TestTaskIsConfinedFromAttach(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	vault := l.task(0, "vault", "vault")
	l.serve(l.client, "client")
	for i, outside := range []netip.Addr{l.addr4(1), l.addr6(1)} {
		if got := l.get(l.netnsOf(vault), "tcp", netip.AddrPortFrom(outside, 80).String()); !strings.Contains(got, forbidden[i]) {
			t.Errorf("to %s: %q, want %s", outside, got, forbidden[i])
		}
	}
	l.apply()
	if lines := l.diff(0); len(lines) > 0 {
		t.Errorf("kernel state drifted after the update: %q", lines)
	}
}

// TestNodeCannotSpoof sends spoofed packets from a node itself, because a task's spoofed packets would not leave its
// node. The destination nodes must drop all of the spoofed packets.
func TestNodeCannotSpoof(t *testing.T) {
	l := newLab(t, 3, false)
	l.apply()
	a, b := l.task(0, "a", "front"), l.task(1, "b", "front")
	l.publish(8001, b)
	l.apply()
	l.serveOn(l.netnsOf(b), "b", 81)
	pretender := l.nodes[2].netns
	for i := range 2 {
		unused := []netip.Addr{addr("10.1.0.99"), addr("fd01::99")}[i]
		from := func(ip netip.Addr, port uint16) *net.Dialer {
			return &net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, port))}
		}
		l.timeout = 3 * time.Second
		c, err := l.dialBy(from(in(a, "front")[i], 4000), l.netnsOf(a), "udp", netip.AddrPortFrom(in(b, "front")[i], 80).String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.request(c); err != nil {
			t.Fatal(err)
		}
		if got := l.get(pretender, "udp", netip.AddrPortFrom(in(b, "ingress")[i], 80).String()); !strings.HasPrefix(got, "b saw ") {
			t.Errorf("node to a published task: %q", got)
		}

		l.timeout = time.Second / 2
		before := len(l.nodes[1].flowsTo(t, b))
		for _, ip := range []netip.Addr{unused, in(a, "front")[i], in(b, "front")[i]} {
			l.ip(pretender, "addr add %s dev lo", cidr.Host(ip))
		}
		for name, tt := range map[string]struct {
			from netip.Addr
			to   netip.Addr
			port uint16
		}{
			"as a task of another node":         {in(a, "front")[i], in(b, "front")[i], 80},
			"as an unassigned task address":     {unused, in(b, "front")[i], 80},
			"as itself, into a user network":    {plan.Overlay{Name: Overlay, IPv6: true}.Tunnels(3)[i], in(b, "front")[i], 80},
			"as itself, to an unpublished port": {plan.Overlay{Name: Overlay, IPv6: true}.Tunnels(3)[i], in(b, "ingress")[i], 81},
			"as a task, to a published port":    {in(a, "front")[i], in(b, "ingress")[i], 80},
		} {
			if tt.to == in(b, "front")[i] {
				l.ip(pretender, "addr del %s dev lo", cidr.Host(tt.to)) // otherwise the node would call itself
			}
			c, err := l.dialBy(from(tt.from, 4001), pretender, "udp", netip.AddrPortFrom(tt.to, tt.port).String())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := io.WriteString(c, "?"); err != nil {
				t.Fatal(err)
			}
			if got, err := l.request(c); err == nil {
				t.Errorf("%s: %q", name, got)
			}
			c.Close()
			if tt.to == in(b, "front")[i] {
				l.ip(pretender, "addr add %s dev lo", cidr.Host(tt.to))
			}
		}
		if flows := l.nodes[1].flowsTo(t, b); len(flows) != before {
			t.Errorf("the task's node admitted %d new flows: %v", len(flows)-before, flows)
		}

		l.ip(pretender, "addr del %s dev lo", cidr.Host(in(a, "front")[i]))
		err = namespace.In(pretender, func() error { // spoof b's reply to a
			forger, err := from(in(b, "front")[i], 80).DialContext(t.Context(), "udp", netip.AddrPortFrom(in(a, "front")[i], 4000).String())
			if err != nil {
				return err
			}
			defer forger.Close()
			_, err = io.WriteString(forger, "forged")
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "b saw ") {
			t.Errorf("the task's second request got %q, %v", got, err)
		}
	}
}

// TestUnassignedAddressIsAlwaysRejected calls unused addresses faster than the kernel's ICMP rate limit. Clients with a
// stale task address behave this way.
func TestUnassignedAddressIsAlwaysRejected(t *testing.T) {
	l := newLab(t, 1, false)
	l.in(l.nodes[0].netns, "sysctl", "-qw", "net.ipv4.icmp_ratelimit=1000", "net.ipv6.icmp.ratelimit=1000")
	l.apply()
	a := l.task(0, "a", "front")
	l.apply()
	l.timeout = time.Second / 2
	for range 20 {
		for _, to := range []string{"10.1.0.200:80", "[fd01::200]:80", "10.88.0.200:80"} {
			if got := l.get(l.netnsOf(a), "tcp", to); got != "refused" {
				t.Fatalf("%s: %q", to, got)
			}
		}
	}
	for _, to := range []string{"10.1.0.200:80", "[fd01::200]:80"} {
		if got := l.get(l.netnsOf(a), "udp", to); got != "refused" {
			t.Errorf("%s by UDP: %q", to, got)
		}
	}
}

// TestTaskAcceptsConnectionsFromLaggingNode removes a published port on the task's node only. The other node has not
// received that update and still forwards connections to the task. The task must accept them.
func TestTaskAcceptsConnectionsFromLaggingNode(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a := l.task(1, "a")
	l.nodes[1].tasks[0].Ports = []Listener{{Protocol: unix.IPPROTO_TCP, Port: 80}}
	l.publish(8001, a)
	l.apply()
	l.ports = nil
	l.applyNode(1, false)
	for _, node := range []netip.Addr{l.addr4(101), l.addr6(101)} {
		if got := l.get(l.client, "tcp", netip.AddrPortFrom(node, 8001).String()); !strings.HasPrefix(got, "a saw ") {
			t.Errorf("through a node that has not received the update: %q", got)
		}
	}
}

// TestSmallerMTUIsReportedToSender puts a remote task behind a device with a smaller MTU than the sender's.
// The sender must be notified.
func TestSmallerMTUIsReportedToSender(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a, b := l.task(0, "a", "front"), l.task(1, "b", "front")
	l.apply()
	l.ip(l.nodes[1].netns, "link set %s mtu 1300", reserved.TaskLink(b.ID))
	for _, to := range in(b, "front") {
		c, err := l.dial(l.netnsOf(a), "tcp", netip.AddrPortFrom(to, 80).String())
		if err != nil {
			t.Fatal(err)
		}
		c.SetDeadline(time.Now().Add(l.timeout)) //nolint:errcheck // cannot fail on an open connection
		if _, err := c.Write(make([]byte, 4000)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(make([]byte, 64)); err != nil {
			t.Errorf("%s got no response to a packet larger than the path MTU: %v", to, err)
		}
	}
	if got := fmt.Sprint(l.diff(1)); got != "[]" {
		t.Errorf("kernel state drifted: %s", got)
	}
}
