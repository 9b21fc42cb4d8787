package ingress

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/ti-mo/conntrack"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/namespace"
)

// dialFrom connects the client to port 8001 of node i from the given source port. Other connections may use the same
// source port.
func (l *lab) dialFrom(source uint16, network string, i int) net.Conn {
	l.t.Helper()
	from, to := l.addr4(1), l.addr4(101+i)
	if strings.HasSuffix(network, "6") {
		from, to = l.addr6(1), l.addr6(101+i)
	}
	d := &net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		var err error
		controlled := c.Control(func(fd uintptr) {
			err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
		})
		if controlled != nil {
			return controlled
		}
		return err
	}}
	local := netip.AddrPortFrom(from, source)
	if d.LocalAddr = net.Addr(net.TCPAddrFromAddrPort(local)); strings.HasPrefix(network, "udp") {
		d.LocalAddr = net.UDPAddrFromAddrPort(local)
	}
	c, err := l.dialBy(d, l.client, network, netip.AddrPortFrom(to, 8001).String())
	if err != nil {
		l.t.Fatalf("connect via node %d from port %d: %v", i+1, source, err)
	}
	return c
}

// requestAll sends one request on each connection. It expects the task to respond and to see the
// client's address.
func (l *lab) requestAll(stage string, conns []net.Conn) {
	l.t.Helper()
	for _, c := range conns {
		client := netip.MustParseAddrPort(c.LocalAddr().String()).Addr()
		if got, err := l.request(c); err != nil || got != fmt.Sprintf("a saw %s", client) {
			l.t.Errorf("%s: by %s from %s: %q, %v", stage, c.RemoteAddr(), c.LocalAddr(), got, err)
		}
	}
}

// flowsTo lists the node's conntrack flows to a task.
func (n *labNode) flowsTo(t testing.TB, task Task) (to []conntrack.Flow) {
	t.Helper()
	err := namespace.In(n.netns, func() error {
		c, err := conntrack.Dial(nil)
		if err != nil {
			return err
		}
		defer c.Close()
		flows, err := c.Dump(nil)
		for _, f := range flows {
			for _, a := range desired.TaskAddrs(task) {
				if f.TupleReply.IP.SourceAddress == a {
					to = append(to, f)
				}
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return to
}

// TestSameSourcePortThroughAllNodes opens connections from one source port through all nodes to one task, and
// checks that they survive changes on the task's node.
func TestSameSourcePortThroughAllNodes(t *testing.T) {
	for name, v6 := range map[string]bool{"IPv4 underlay": false, "IPv6 underlay": true} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, 3, v6)
			l.apply()
			a := l.task(1, "a") // the client connects through all nodes, including this task's own node
			l.publish(8001, a)
			l.apply()
			var conns []net.Conn
			source := uint16(4000)
			for _, network := range []string{"tcp4", "udp4", "tcp6", "udp6"} {
				for _, order := range [][]int{{0, 1, 2}, {2, 0, 1}, {1, 2, 0}} {
					source++
					var some []net.Conn
					for _, i := range order {
						some = append(some, l.dialFrom(source, network, i))
						l.requestAll("opened", some) // checks the new connection and the earlier ones
					}
					conns = append(conns, some...)
				}
			}
			for _, f := range l.nodes[1].flowsTo(t, a) {
				if want := uint16(f.Mark) & 0xff; f.TupleOrig.Zone != want || f.TupleReply.Zone != 0 {
					t.Errorf("a flow from node %d is in zone %d, its replies in %d", want, f.TupleOrig.Zone, f.TupleReply.Zone)
				}
			}
			if n, err := l.nodes[1].plane.Connections(t.Context(), desired.TaskAddrs(a)[:1]); err != nil || n != 9 {
				t.Errorf("%d connections to the task, %v, want 9", n, err)
			}

			l.applyNode(1, true)
			l.requestAll("applied again", conns)
			l.publish(8002, a)
			l.apply()
			l.requestAll("published another port", conns)
			l.in(l.nodes[1].netns, "nft", "add", "rule", "ip", "muster", "forward", "counter")
			l.in(l.nodes[1].netns, "nft", "add", "rule", "ip6", "muster", "forward", "counter")
			l.applyNode(1, true)
			l.requestAll("replaced the tables of the mesh", conns)
			l.nodes[1].plane = New(l.nodes[1].plane.cfg)
			l.applyNode(1, false)
			l.requestAll("restarted the daemon", conns)
			allNodes := l.nodes
			l.nodes = allNodes[:2]
			l.applyNode(1, false)
			l.nodes = allNodes
			l.applyNode(1, false)
			l.requestAll("left a node out for a while", conns)
			if lines := l.diff(1); len(lines) > 0 {
				t.Errorf("kernel state drifted: %q", lines)
			}
		})
	}
}

// requestAgain sends a request on each connection, with up to three attempts for UDP. The kernel
// activates a new table's chains one by one, so a datagram may be lost in between.
func (l *lab) requestAgain(conns []net.Conn) {
	l.t.Helper()
	for _, c := range conns {
		got, err := l.request(c)
		for i := 0; i < 2 && err != nil && c.RemoteAddr().Network() == "udp"; i++ {
			got, err = l.request(c)
		}
		client := netip.MustParseAddrPort(c.LocalAddr().String()).Addr()
		if err != nil || got != fmt.Sprintf("a saw %s", client) {
			l.t.Errorf("during the change: to %s from %s: %q, %v", c.RemoteAddr(), c.LocalAddr(), got, err)
		}
	}
}

// TestZoneSurvivesTableReplacement repeatedly replaces the mesh's tables while a client keeps sending
// requests.
func TestZoneSurvivesTableReplacement(t *testing.T) {
	l := newLab(t, 3, false)
	l.apply()
	a := l.task(1, "a")
	l.publish(8001, a)
	l.apply()
	var conns []net.Conn
	for _, i := range []int{0, 2} {
		conns = append(conns, l.dialFrom(4001, "tcp4", i), l.dialFrom(4002, "udp6", i))
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	rounds := 0
	wg.Go(func() {
		for ; ctx.Err() == nil; rounds++ {
			l.requestAgain(conns)
		}
	})
	for range 20 {
		l.in(l.nodes[1].netns, "nft", "add", "rule", "ip", "muster", "forward", "counter")
		l.in(l.nodes[1].netns, "nft", "add", "rule", "ip6", "muster", "forward", "counter")
		l.applyNode(1, true)
	}
	cancel()
	wg.Wait()
	if rounds == 0 {
		t.Error("no request was sent during the change")
	}
	if flows := l.nodes[1].flowsTo(t, a); len(flows) != len(conns) {
		t.Errorf("%d flows to the task, want the %d that were opened: %v", len(flows), len(conns), flows)
	}
}

// TestStaleFlowsAreDeletedInEveryZone checks that a removed task's flows are deleted in every zone.
func TestStaleFlowsAreDeletedInEveryZone(t *testing.T) {
	l := newLab(t, 3, false)
	l.apply()
	a := l.task(1, "a")
	l.publish(8001, a)
	l.apply()
	var conns []net.Conn
	for _, network := range []string{"tcp4", "udp4", "tcp6", "udp6"} {
		for i := range l.nodes {
			conns = append(conns, l.dialFrom(4001, network, i))
		}
	}
	l.requestAll("opened", conns)
	zones := make(map[uint16]int)
	for _, f := range l.nodes[1].flowsTo(t, a) {
		zones[f.TupleOrig.Zone]++
	}
	if zones[0] != 4 || zones[1] != 4 || zones[3] != 4 {
		t.Fatalf("flows by zone are %v, want four in each of 0, 1 and 3", zones)
	}
	l.nodes[1].tasks = nil
	l.ports = nil
	l.applyNode(1, false)
	if flows := l.nodes[1].flowsTo(t, a); len(flows) > 0 {
		t.Errorf("flows to a removed task remain: %v", flows)
	}
}

// TestNoZones checks that the mesh works, as far as possible, on a kernel without conntrack zones.
func TestNoZones(t *testing.T) {
	l := newLab(t, 2, false)
	for _, n := range l.nodes {
		n.plane.noZones = true
	}
	l.apply()
	l.publish(8001, l.task(1, "a"))
	l.apply()
	if got, want := l.get(l.client, "tcp", "10.77.0.101:8001"), "a saw 10.77.0.1"; got != want {
		t.Errorf("without zones: %q, want %q", got, want)
	}
	if tables := l.in(l.nodes[1].netns, "nft", "list", "tables"); strings.Contains(tables, "zones") {
		t.Errorf("the tables are %s, want no zones table", tables)
	}
	if lines := l.diff(1); len(lines) > 0 {
		t.Errorf("kernel state drifted: %q", lines)
	}
}
