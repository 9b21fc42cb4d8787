package ingress

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// translated adds a service whose VIPs translate TCP and UDP port 8111 to each task's port. It returns the VIPs.
func (l *lab) translated(number int, sticky bool, tasks []Task, ports ...uint16) []netip.Addr {
	virtual := l.service(number)
	var endpoints []Endpoint
	for i, t := range tasks {
		endpoints = append(endpoints, Endpoint{Addr4: netip.AddrPortFrom(in(t, "front")[0], ports[i]), Addr6: netip.AddrPortFrom(in(t, "front")[1], ports[i])})
	}
	s := &l.services[len(l.services)-1]
	s.Sticky, s.Ports = sticky, []VirtualPort{
		{Listener: Listener{Protocol: unix.IPPROTO_TCP, Port: 8111}, Endpoints: endpoints},
		{Listener: Listener{Protocol: unix.IPPROTO_UDP, Port: 8111}, Endpoints: endpoints},
	}
	return virtual
}

// countResponses counts the responses to four requests.
func (l *lab) countResponses(ns, network string, to netip.Addr, port uint16) map[string]int {
	got := make(map[string]int)
	for range 4 {
		got[l.get(ns, network, netip.AddrPortFrom(to, port).String())]++
	}
	return got
}

// TestTranslatedPorts connects to VIPs that translate a port to a different port of each task.
func TestTranslatedPorts(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	client, outsider := l.task(0, "client", "front"), l.task(0, "stranger", "back")
	a, b := l.task(0, "a", "front"), l.task(1, "b", "front")
	l.serveOn(l.netnsOf(b), "b81", 81)
	both, self, none := l.translated(250, false, []Task{a, b}, 80, 81), l.translated(251, false, []Task{a}, 80), l.translated(252, false, nil)
	l.apply()
	from := l.netnsOf(client)
	for i := range 2 {
		for _, network := range []string{"tcp", "udp"} {
			saw := " saw " + in(client, "front")[i].String()
			if got := l.countResponses(from, network, both[i], 8111); got["a"+saw] != 2 || got["b81"+saw] != 2 {
				t.Errorf("%s to %s: %v, want two responses from each task", network, both[i], got)
			}
			for _, closed := range []netip.AddrPort{netip.AddrPortFrom(both[i], 80), netip.AddrPortFrom(none[i], 8111)} {
				if got := l.get(from, network, closed.String()); got != "refused" {
					t.Errorf("%s to %s: %q, want refused", network, closed, got)
				}
			}
			if got := l.get(l.netnsOf(a), network, netip.AddrPortFrom(self[i], 8111).String()); !strings.HasPrefix(got, "a saw ") {
				t.Errorf("a task to itself through %s, over %s: %q", self[i], network, got)
			}
		}
		if got := l.get(l.netnsOf(outsider), "tcp", netip.AddrPortFrom(both[i], 8111).String()); !strings.Contains(got, forbidden[i]) {
			t.Errorf("a client of another network: %q, want %q", got, forbidden[i])
		}
	}

	// When task "b" replaces task "a", an open TCP connection stays on "a", but a UDP flow moves to "b".
	want := map[string]string{"tcp": "a saw ", "udp": "b81 saw "}
	requests := make(map[string]func() (string, error))
	for network := range want {
		c, err := l.dial(from, network, netip.AddrPortFrom(self[0], 8111).String())
		if err != nil {
			t.Fatal(err)
		}
		requests[network] = func() (string, error) { return l.request(c) }
		if got, err := l.request(c); !strings.HasPrefix(got, "a saw ") {
			t.Fatalf("%s: %q, %v", network, got, err)
		}
	}
	l.services = nil
	l.translated(251, false, []Task{b}, 81)
	l.apply()
	for network, prefix := range want {
		if got, err := requests[network](); !strings.HasPrefix(got, prefix) {
			t.Errorf("the open %s flow: %q, %v, want %q", network, got, err, prefix)
		}
	}
	if lines := l.diff(0); len(lines) > 0 {
		t.Errorf("kernel state drifted: %q", lines)
	}
}

// TestStickyPorts checks that a client always reaches the same task, through a VIP and through every node.
func TestStickyPorts(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	client, tasks := l.task(0, "client", "front"), []Task{l.task(0, "a", "front"), l.task(1, "b", "front"), l.task(1, "c", "front")}
	virtual := l.translated(250, true, tasks, 80, 80, 80)
	l.publish(8001, tasks...)
	l.ports[0].Sticky = true
	l.apply()
	for i, node := range []func(int) netip.Addr{l.addr4, l.addr6} {
		inside := l.countResponses(l.netnsOf(client), "tcp", virtual[i], 8111)
		outside := l.countResponses(l.client, "tcp", node(101), 8001)
		outside[l.get(l.client, "tcp", netip.AddrPortFrom(node(102), 8001).String())]++
		for _, got := range []map[string]int{inside, outside} {
			for resp := range got {
				if len(got) != 1 || !strings.Contains(resp, " saw ") {
					t.Errorf("the responses are %v, want all from one task", got)
				}
			}
		}
	}
	for _, family := range []string{"ip", "ip6"} {
		if listing := l.in(l.nodes[0].netns, "nft", "list", "table", family, "muster"); strings.Count(listing, "jhash") != 2 {
			t.Errorf("nft does not list both sticky rules:\n%s", listing)
		}
	}
	if lines := l.diff(0); len(lines) > 0 {
		t.Errorf("kernel state drifted: %q", lines)
	}
}

// TestPolicyWithPortRanges guards a task in its network and at its published port, with overlapping port ranges.
func TestPolicyWithPortRanges(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	app, web, db := l.task(0, "app", "front"), l.task(0, "web", "front"), l.task(1, "db", "front")
	l.serveOn(l.netnsOf(db), "db", 90)
	virtual := l.translated(250, false, []Task{db}, 80)
	l.publish(8001, db)
	tcp := func(first, last uint16, from ...Task) Caller {
		c := callers(Listener{Protocol: unix.IPPROTO_TCP, Port: first}, from...)
		c.LastPort = last
		return c
	}
	external := tcp(1, 65535)
	external.From = []netip.Prefix{netip.PrefixFrom(l.addr4(1), 32)}
	allowed := []Caller{tcp(70, 85, app), tcp(80, 0, app), tcp(84, 95, web), external}
	l.nodes[1].guards = []Guard{{Tasks: in(db, "front"), Callers: allowed}, {Tasks: in(db, "ingress"), Callers: allowed}}
	l.apply()
	for name, tt := range map[string]struct {
		from    string
		to      netip.AddrPort
		allowed bool
	}{
		"the target port is in the range":   {l.netnsOf(app), netip.AddrPortFrom(virtual[0], 8111), true},
		"the target port is below it":       {l.netnsOf(web), netip.AddrPortFrom(virtual[1], 8111), false},
		"a port above the range":            {l.netnsOf(app), netip.AddrPortFrom(in(db, "front")[0], 90), false},
		"a port of the second range":        {l.netnsOf(web), netip.AddrPortFrom(in(db, "front")[1], 90), true},
		"an allowed external client":        {l.client, netip.AddrPortFrom(l.addr4(101), 8001), true},
		"another external client":           {l.client, netip.AddrPortFrom(l.addr6(102), 8001), false},
		"a task through the published port": {l.netnsOf(web), netip.AddrPortFrom(l.addr4(101), 8001), false},
		"the task's node":                   {l.nodes[1].netns, netip.AddrPortFrom(in(db, "ingress")[0], 80), true},
	} {
		if got := l.get(tt.from, "tcp", tt.to.String()); strings.HasPrefix(got, "db saw ") != tt.allowed {
			t.Errorf("%s: %q, want allowed=%t", name, got, tt.allowed)
		}
	}

	// A policy change keeps the translated connections that are still allowed.
	l.nodes[1].guards = []Guard{{Tasks: in(db, "front"), Callers: []Caller{tcp(80, 0, db, app)}}}
	l.apply()
	c, err := l.dial(l.netnsOf(db), "tcp", netip.AddrPortFrom(virtual[0], 8111).String())
	if err != nil {
		t.Fatal(err)
	}
	l.nodes[1].guards = []Guard{{Tasks: in(db, "front"), Callers: []Caller{tcp(80, 0, db)}}}
	l.apply()
	if got, err := l.request(c); !strings.HasPrefix(got, "db saw ") {
		t.Errorf("a connection that is still allowed: %q, %v", got, err)
	}
}

// TestOutsideEndpoints connects to an external host and to the ports of nodes, through a VIP and a published port.
func TestOutsideEndpoints(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	from, vip := l.netnsOf(l.task(0, "client", "front")), l.service(250)[0]
	callers := map[string]netip.AddrPort{from: netip.AddrPortFrom(vip, 8111), l.client: netip.AddrPortFrom(l.nodes[0].Underlay, 8111)}
	flows := make(map[string]net.Conn)
	for _, server := range []struct {
		name, netns string
		host        int
	}{{"external", l.client, 1}, {"local", l.nodes[0].netns, 101}, {"remote", l.nodes[1].netns, 102}} {
		at := netip.AddrPortFrom(l.addr4(server.host), 81)
		l.serveAt(server.netns, server.name, at.String()) // a wildcard UDP socket would answer local tasks from another address
		l.balanceOutside(at)
		for ns, to := range callers {
			if got := l.get(ns, "tcp", to.String()); !strings.HasPrefix(got, server.name) {
				t.Errorf("tcp to %s: %q, want %s", to, got, server.name)
			}
			if flows[ns] == nil { // an open flow must move to the next server
				c, err := l.dial(ns, "udp", to.String())
				if err != nil {
					t.Fatal(err)
				}
				flows[ns] = c
			}
			if got, err := l.request(flows[ns]); !strings.HasPrefix(got, server.name) {
				t.Errorf("udp to %s: %q, %v, want %s", to, got, err, server.name)
			}
		}
	}
}

// balanceOutside makes a server the only endpoint of port 8111, on the nodes and on the first service's VIP.
func (l *lab) balanceOutside(at netip.AddrPort) {
	l.ports, l.outside, l.services[0].Ports = nil, nil, nil
	endpoints := []Endpoint{{Addr4: at}}
	for _, protocol := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
		l.ports = append(l.ports, Port{Protocol: protocol, Published: 8111, Endpoints: endpoints})
		l.outside = append(l.outside, Target{Protocol: protocol, At: at})
		l.services[0].Ports = append(l.services[0].Ports, VirtualPort{Listener: Listener{Protocol: protocol, Port: 8111}, Endpoints: endpoints})
	}
	l.apply()
}
