package ingress

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/desired/desiredtest"
	"github.com/muster/muster/ingress/internal/reserved"
)

// TestSourceAddressSelection checks that a task's source address is its address in the destination's network. This
// holds on the same node, across nodes, and after the task's device is recreated.
func TestSourceAddressSelection(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a := l.task(0, "a", "front", "back")
	l.task(0, "b", "front")
	l.task(1, "c", "back")
	l.publish(8001, l.task(1, "d", "front", "back"))
	l.apply()
	want := map[string]string{
		"10.1.0.11:80":     "b saw 10.1.0.10",
		"[fd01::11]:80":    "b saw fd01::10",
		"10.2.0.12:80":     "c saw 10.2.0.10",
		"[fd02::12]:80":    "c saw fd02::10",
		"10.1.0.13:80":     "d saw 10.1.0.10",
		"10.2.0.13:80":     "d saw 10.2.0.10",
		"10.77.0.102:8001": "d saw 10.88.0.10",
		"[fd77::102]:8001": "d saw fd88::10",
		"[fd02::13]:80":    "d saw fd02::10",
		"169.254.1.1:8001": "d saw 10.88.0.10",
		"10.1.0.200:80":    "refused",
		"[fd02::200]:80":   "refused",
		"10.77.0.101:8001": "d saw 10.88.0.10",
	}
	query := func() {
		t.Helper()
		got := make(map[string]string)
		for to, resp := range want {
			if got[to] = l.get(l.netnsOf(a), "tcp", to); strings.HasSuffix(got[to], resp) {
				got[to] = resp
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("responses by destination address (-want +got):\n%s", diff)
		}
		// The ingress address must come last, because applications announce the first address of a family, and peers
		// cannot reach the ingress address.
		const order = "10.1.0.10/32 10.2.0.10/32 10.88.0.10/32 fd01::10/128 fd02::10/128 fd88::10/128"
		if listed := l.in(l.netnsOf(a), "ip", "-brief", "addr", "show", "eth0"); !strings.Contains(listed, order) {
			t.Errorf("the task's device is %q, want the addresses %s", listed, order)
		}
	}
	query()
	l.ip(l.nodes[0].netns, "link del %s", reserved.TaskLink("a"))
	l.applyNode(0, true)
	query()
}

// TestNetworkMTU checks that segments do not exceed the network's MTU, even from a task whose node has not received the
// setting. An MTU larger than the path MTU is ignored.
func TestNetworkMTU(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	w := l.want(0)
	w.Networks[1].MTU, w.Networks[2].MTU = 1300, 9000
	l.nodes[0].plane.Set(w)
	configured, other := l.task(0, "told", "front", "back"), l.task(1, "other", "front", "back")
	l.apply()
	const ip4, ip6 = 20 + 20 + 12, 40 + 20 + 12 // IP and TCP headers, and TCP timestamps
	for network, mtu := range map[string]int{"front": 1300, "back": 1450} {
		for i, headers := range []int{ip4, ip6} {
			for _, ends := range [][2]Task{{configured, other}, {other, configured}} {
				c, err := l.dial(l.netnsOf(ends[0]), "tcp", netip.AddrPortFrom(in(ends[1], network)[i], 80).String())
				if err != nil {
					t.Fatal(err)
				}
				if got := largestSegment(t, c); got != mtu-headers {
					t.Errorf("%s sends %s segments of %d bytes in %s, want %d", ends[0].ID, ends[1].ID, got, network, mtu-headers)
				}
			}
		}
	}
}

func largestSegment(t *testing.T, c net.Conn) (bytes int) {
	t.Helper()
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var failed error
	err = raw.Control(func(fd uintptr) { bytes, failed = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG) })
	if err = errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	return bytes
}

// TestAttachWaitsForNetworks checks that a task may be attached just before the data plane receives
// its networks.
func TestAttachWaitsForNetworks(t *testing.T) {
	l := newLab(t, 1, false)
	n := l.nodes[0]
	before := l.want(0)
	before.Networks = before.Networks[:1]
	n.plane.Set(before)
	if err := n.plane.apply(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	l.taskNetns(n, "a")
	task := Task{ID: "a", Attachments: []Attachment{
		desiredtest.Attachments(addr("10.88.0.10"))[0], {Network: "front", Addrs: []netip.Addr{addr("10.1.0.10")}},
	}}
	done := make(chan error, 1)
	go func() { done <- n.plane.Attach(t.Context(), task) }()
	l.apply()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if got := l.in(l.netnsOf(task), "ip", "route", "get", "10.1.0.99"); !strings.Contains(got, "src 10.1.0.10") {
		t.Errorf("the task's route is %s", got)
	}
}

// TestConnectAndDisconnectRunningTask checks that a running task can reach a network only while connected to that
// network. This must hold even if the task is disconnected while its node's daemon is down.
func TestConnectAndDisconnectRunningTask(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	both := l.task(0, "a", "front", "back")
	l.task(1, "b", "back")
	one := both
	one.Attachments = both.Attachments[:2]
	for i, now := range []Task{both, one, both, one} {
		if i == 3 {
			l.nodes[0].plane = New(l.nodes[0].plane.cfg)
		}
		l.nodes[0].tasks[0] = now
		l.apply()
		in := len(now.Attachments) == 3
		for to, want := range map[string]string{"10.2.0.11:80": "b saw 10.2.0.10", "[fd02::11]:80": "b saw fd02::10"} {
			if got := l.get(l.netnsOf(both), "tcp", to); (got == want) != in {
				t.Errorf("%d: %s returned %q; the task is in the network: %t", i, to, got, in)
			}
		}
		if has := strings.Contains(l.in(l.netnsOf(both), "ip", "addr"), "10.2.0.10"); has != in {
			t.Errorf("%d: the task has an address in the network: %t, want %t", i, has, in)
		}
		if routed := strings.Contains(l.ip(l.nodes[0].netns, "route"), "10.2.0.10 dev mt"); routed != in {
			t.Errorf("%d: the node has a route to that address: %t, want %t", i, routed, in)
		}
	}
}
