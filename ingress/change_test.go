package ingress

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/namespace"
)

// applyNode applies the lab's desired state to node i.
func (l *lab) applyNode(i int, full bool) {
	l.t.Helper()
	n := l.nodes[i]
	n.plane.Set(l.want(i))
	if err := n.plane.apply(l.t.Context(), full); err != nil {
		l.t.Fatalf("apply on node %s: %v", n.ID, err)
	}
}

func (l *lab) diff(i int) []string {
	l.t.Helper()
	lines, err := l.nodes[i].plane.Diff(l.t.Context())
	if err != nil {
		l.t.Fatal(err)
	}
	return lines
}

func TestHostMode(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a := l.task(0, "a")
	l.ports = []Port{{Protocol: unix.IPPROTO_TCP, Published: 8001, HostMode: true, Endpoints: []Endpoint{endpoint(a)}}}
	l.applyNode(0, false)
	l.ports[0].Endpoints = nil // the other node gets no endpoints
	l.applyNode(1, false)
	if got, want := l.get(l.client, "tcp", "10.77.0.101:8001"), "a saw 10.77.0.1"; got != want {
		t.Errorf("the task's node returned %q, want %q", got, want)
	}
	// On the other node, the port is not published, so a host process can serve it.
	var ln net.Listener
	err := namespace.In(l.nodes[1].netns, func() (err error) {
		ln, err = net.Listen("tcp", ":8001")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	c, err := l.dial(l.client, "tcp", "10.77.0.102:8001")
	if err != nil {
		t.Errorf("the other node's own service: %v", err)
	} else {
		c.Close()
	}
}

// TestPortWithoutEndpointsHidesHostService checks that a published port without endpoints does not reach a
// host service on that port.
func TestPortWithoutEndpointsHidesHostService(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	l.serve(l.nodes[0].netns, "host") // on port 80
	l.publish(80)
	l.apply()
	for _, network := range []string{"tcp", "udp"} {
		if got := l.get(l.client, network, "10.77.0.101:80"); got != "refused" {
			t.Errorf("%s gave %q, want refused", network, got)
		}
	}
	l.ports = nil
	l.apply()
	for _, network := range []string{"tcp", "udp"} {
		if got := l.get(l.client, network, "10.77.0.101:80"); !strings.HasPrefix(got, "host saw") {
			t.Errorf("after unpublishing, %s returned %q, want the host's own service", network, got)
		}
	}
}

// TestExternalTraffic checks that outbound task traffic uses the node's address, and that external clients
// reach tasks only through published ports.
func TestExternalTraffic(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a, b := l.task(0, "a"), l.task(1, "b")
	l.apply()
	l.serve(l.client, "cli")
	for _, tt := range []struct{ addr, want string }{
		{"10.77.0.1:80", "cli saw 10.77.0.101"},
		{"[fd77::1]:80", "cli saw fd77::101"},
	} {
		for _, network := range []string{"tcp", "udp"} {
			if got := l.get(l.netnsOf(a), network, tt.addr); got != tt.want {
				t.Errorf("task to %s over %s: %q, want %q", tt.addr, network, got, tt.want)
			}
		}
	}
	l.timeout = time.Second / 2
	l.ip(l.client, "route add 10.88.0.0/16 via 10.77.0.101")
	for _, task := range []Task{a, b} { // a local task and a remote task
		if got := l.get(l.client, "udp", desired.TaskAddrs(task)[0].String()+":80"); got != "timeout" {
			t.Errorf("a client outside reached task %s directly: %q", task.ID, got)
		}
	}
	out, err := inNode(l, 0, "ip", "route", "get", "10.88.9.9")
	if err == nil || !strings.Contains(out, "No route to host") {
		t.Errorf("an address without a task routes to %q, want an error", out)
	}
}

// TestTaskCannotReachNodeLoopback sends from a task to the node's loopback address.
func TestTaskCannotReachNodeLoopback(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	a := l.task(0, "a")
	l.apply()
	l.serve(l.nodes[0].netns, "host")
	l.in(l.netnsOf(a), "sh", "-c", `echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet
		ip route del local 127.0.0.0/8 dev lo table local
		ip route del local 127.0.0.1 dev lo table local
		ip addr del 127.0.0.1/8 dev lo`)
	l.timeout = time.Second / 2
	if got := l.get(l.netnsOf(a), "udp", "127.0.0.1:80"); strings.Contains(got, "saw") {
		t.Errorf("a task reached the node's loopback address: %q", got)
	}
	if out := l.in(l.nodes[0].netns, "nft", "list", "chain", "ip", "muster", "guard"); !strings.Contains(out, "packets 1") {
		t.Errorf("the guard chain did not count the packet:\n%s", out)
	}
}

// TestFramesFromUnknownHostAreDropped checks that VXLAN frames from a non-node address are dropped.
func TestFramesFromUnknownHostAreDropped(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	l.task(0, "a")
	l.apply()
	l.ip(l.client, "link add mu0 address %s type vxlan id %d dstport %d local 10.77.0.1 nolearning", reserved.NodeMAC(9), DefaultVNI, DefaultPort)
	l.ip(l.client, "addr add 192.0.2.9/32 dev mu0")
	l.ip(l.client, "link set mu0 up")
	l.ip(l.client, "neigh add %s lladdr %s dev mu0", reserved.Tunnel4(1), reserved.NodeMAC(1))
	l.in(l.client, "bridge", "fdb", "append", reserved.NodeMAC(1).String(), "dev", "mu0", "dst", "10.77.0.101")
	l.ip(l.client, "route add 10.88.0.0/16 via %s dev mu0 onlink", reserved.Tunnel4(1))
	l.timeout = time.Second / 2
	if got := l.get(l.client, "udp", "10.88.0.10:80"); got != "timeout" {
		t.Errorf("a frame from outside the cluster got a response: %q", got)
	}
	if n := l.dropped(0, "drop VXLAN with spoofed source MAC"); n == 0 {
		t.Error("no frame was counted")
	}
}

// TestFramesWithSpoofedSenderAreDropped checks that frames are dropped if a node spoofs another node as their
// sender.
func TestFramesWithSpoofedSenderAreDropped(t *testing.T) {
	l := newLab(t, 3, false)
	l.apply()
	a, b := l.task(0, "a", "front"), l.task(1, "b", "front")
	l.apply()
	from, to := netip.AddrPortFrom(in(a, "front")[0], 4000), netip.AddrPortFrom(in(b, "front")[0], 80)
	c, err := l.dialBy(&net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(from)}, l.netnsOf(a), "udp", to.String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.request(c); err != nil {
		t.Fatal(err)
	}
	for i, want := range map[int]bool{0: true, 2: false} {
		l.forge(l.nodes[i].netns, DefaultVNI, from, to)
		_ = c.SetReadDeadline(time.Now().Add(time.Second / 2))
		if _, err := c.Read(make([]byte, 64)); (err == nil) != want {
			t.Errorf("frame with node 1's source sent by node %d: error %v, want a response: %t", i+1, err, want)
		}
	}
}

// TestTaskCannotSpoof checks that a task can neither send overlay frames nor spoof its source address.
func TestTaskCannotSpoof(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	a := l.task(0, "a")
	l.apply()
	l.timeout = time.Second / 2
	counted := func(chain, rule string) {
		t.Helper()
		for line := range strings.Lines(l.in(l.nodes[0].netns, "nft", "list", "chain", "ip", "muster", chain)) {
			if strings.Contains(line, rule) && !strings.Contains(line, "packets 0 ") {
				return
			}
		}
		t.Errorf("no packet was dropped by %q", rule)
	}
	l.get(l.netnsOf(a), "udp", "10.77.0.1:4789")
	counted("forward", "drop VXLAN from tasks")
	l.in(l.netnsOf(a), "sh", "-c", "ip addr add 192.0.2.7/32 dev eth0; ip route replace default via 169.254.1.1 dev eth0 onlink src 192.0.2.7")
	l.get(l.netnsOf(a), "udp", "10.77.0.1:80")
	counted("guard", "drop spoofed source from task")
}

// TestTaskDrainAndRemoval checks a task's connections while it drains and after it is removed.
func TestTaskDrainAndRemoval(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a, b := l.task(1, "a"), l.task(1, "b")
	l.publish(8001, a, b)
	l.apply()
	type conn struct {
		net.Conn
		server string
	}
	open := func(network string) (conns []conn) {
		for range 2 {
			c, err := l.dial(l.client, network, "10.77.0.101:8001")
			if err != nil {
				t.Fatal(err)
			}
			resp, err := l.request(c)
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, conn{c, resp[:1]})
		}
		return conns
	}
	tcp, udp := open("tcp"), open("udp")
	count := func(task Task) int {
		n, err := l.nodes[1].plane.Connections(t.Context(), desired.TaskAddrs(task)[:1])
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if got := count(a); got != 1 {
		t.Errorf("%d connections to a, want 1", got)
	}

	// Task a drains: it gets no new connections, and established ones continue.
	l.ports = nil
	l.publish(8001, b)
	l.apply()
	for _, c := range tcp {
		if got, err := l.request(c); err != nil || !strings.HasPrefix(got, c.server) {
			t.Errorf("the connection to %s returned %q, %v after a drained", c.server, got, err)
		}
	}
	for _, c := range udp {
		if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "b") {
			t.Errorf("the flow to %s returned %q, %v after a drained, want b", c.server, got, err)
		}
	}
	for range 4 {
		if got := l.get(l.client, "tcp", "10.77.0.101:8001"); !strings.HasPrefix(got, "b") {
			t.Errorf("a new connection got %q, want b", got)
		}
	}
	if got := count(a); got != 1 {
		t.Errorf("%d connections to a, want 1", got)
	}

	// Task a is gone: its connections fail immediately.
	node := l.nodes[1]
	if err := node.plane.Detach(t.Context(), a.ID); err != nil {
		t.Fatal(err)
	}
	if err := l.nodes[0].plane.DeleteNetns(a.ID); err != nil {
		t.Fatal(err)
	}
	node.tasks = node.tasks[1:]
	l.apply()
	if got := count(a); got != 0 {
		t.Errorf("%d connections to a after its removal, want 0", got)
	}
	for _, c := range tcp {
		start := time.Now()
		got, err := l.request(c)
		switch {
		case c.server == "b" && (err != nil || !strings.HasPrefix(got, "b")):
			t.Errorf("the connection to b returned %q, %v after a was removed", got, err)
		case c.server == "a" && (err == nil || time.Since(start) > time.Second):
			t.Errorf("the connection to a returned %q, %v after %s, want an immediate error", got, err, time.Since(start))
		}
	}
	for i := range l.nodes {
		if lines := l.diff(i); len(lines) > 0 {
			t.Errorf("node %d drifted: %q", i, lines)
		}
	}
}

// TestExistingUDPFlowIsRedirected starts a UDP flow before its port is published. Publishing the port must redirect the
// flow to the tasks.
func TestExistingUDPFlowIsRedirected(t *testing.T) {
	l := newLab(t, 1, false)
	l.apply()
	a := l.task(0, "a")
	l.apply()
	l.serve(l.nodes[0].netns, "host")
	c, err := l.dial(l.client, "udp", "10.77.0.101:80")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "host") {
		t.Fatalf("unpublished: %q, %v, want the host's own service", got, err)
	}
	l.publish(80, a)
	l.apply()
	if got, err := l.request(c); err != nil || !strings.HasPrefix(got, "a") {
		t.Errorf("published: %q, %v, want the task", got, err)
	}
}

// inNode runs a command in a node's namespace. The command may fail.
func inNode(l *lab, i int, command ...string) (string, error) {
	out, err := nsenter(l.nodes[i].netns, command...).CombinedOutput()
	return string(out), err
}

// TestThirdPartyMarksKeepTheirRoutes checks that packets marked by other software keep their routes, even if the mark
// shares bits with a node's mark.
func TestThirdPartyMarksKeepTheirRoutes(t *testing.T) {
	l := newLab(t, 2, false)
	others := map[string]string{
		"Tailscale's own": "0x80000", "Tailscale's subnets": "0x40000", "kube-proxy's masquerade": "0x4000", "kube-proxy's drop": "0x8000",
		"Weave's": "0x20000", "Cilium's proxy": "0x200", "Cilium's identity": "0x10e00", "Calico's": "0xffff0000", "wg-quick's": "0xca6c", "all bits": "0xffffffff",
	}
	for _, index := range []uint32{2, 4, 8, 0x1f, 0x4000} {
		l.nodes[1].Index = index
		l.applyNode(0, true)
		for name, mark := range others {
			for _, to := range []netip.Addr{l.addr4(1), l.addr6(1)} {
				if got := l.ip(l.nodes[0].netns, "route get %s mark %s", to, mark); !strings.Contains(got, "dev e0") {
					t.Errorf("node index %#x: a packet with %s mark %s is routed via %s", index, name, mark, got)
				}
			}
		}
		own := fmt.Sprintf("%#x", reserved.NodeMark(index))
		if got := l.ip(l.nodes[0].netns, "route get %s mark %s", l.addr4(1), own); !strings.Contains(got, "dev mu0") {
			t.Errorf("node index %#x: a packet with the node's mark is routed via %s", index, got)
		}
	}
}
