package ingress

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/flows"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/reserved"
)

// TestRelay checks that a node with outdated tables reaches the current endpoints wherever they run, and that these see
// the real clients.
func TestRelay(t *testing.T) {
	for _, mode := range overlayModes() {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			l := newStaleLab(t, mode)
			local, entry, from := l.task(stale, "local", l.network), l.hostAddrs(103), l.netnsOf(l.caller)
			l.update()
			l.expect(l.client, entry, 8111, "old saw", l.hostAddrs(1)...)
			l.expect(from, l.virtual, 80, "old saw", in(l.caller, l.network)...)
			l.balance(local, l.caller)
			l.apply()
			l.offer()
			wire := l.tap(l.nodes[manager].netns)
			for _, endpoint := range []Task{l.task(manager, "telltale-m", l.network), l.task(worker, "telltale-w", l.network), local} {
				l.balance(endpoint)
				l.update()
				saw := endpoint.ID + " saw"
				l.expect(l.client, entry, 8111, saw, l.hostAddrs(1)...)
				for _, client := range []string{l.nodes[manager].netns, l.nodes[worker].netns, l.nodes[stale].netns, from} {
					l.expect(client, entry, 8111, saw)
				}
				l.expect(l.nodes[stale].netns, []netip.Addr{addr("127.0.0.1")}, 8111, saw)
				wire.seen()
				l.expect(from, l.virtual, 80, saw, in(l.caller, l.network)...)
				if isPlain := bytes.Contains(wire.seen(), []byte(saw)); isPlain != (mode == "plain") {
					t.Errorf("the response of %s is visible on the wire: %t", endpoint.ID, isPlain)
				}
			}
			l.balance(l.caller)
			l.update()
			l.expect(from, l.virtual, 80, "caller saw", l.virtual...)

			l.balance()
			l.update()
			l.expect(l.client, entry, 8111, "refused")
			l.expect(from, l.virtual, 80, "refused")
		})
	}
}

// TestRelayPrecedesTheUpdate relays to a node that has not learned yet that the client's node is stale.
func TestRelayPrecedesTheUpdate(t *testing.T) {
	for _, mode := range overlayModes() {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			l := newStaleLab(t, mode)
			from := l.netnsOf(l.caller)
			l.update()
			l.applyNode(worker, false)
			l.offer()
			l.expect(from, l.virtual, 80, "old saw", in(l.caller, l.network)...)

			w := l.want(worker)
			w.Nodes[manager].Stale = true
			l.nodes[worker].plane.Set(w)
			if err := l.nodes[worker].plane.apply(t.Context(), false); err != nil {
				t.Fatal(err)
			}
			if got := l.get(from, "tcp", netip.AddrPortFrom(l.virtual[0], 80).String()); strings.Contains(got, "saw") {
				t.Errorf("a stale manager may use the address of a current node's task: %q", got)
			}
		})
	}
}

// TestRelayAppliesCurrentRestrictions checks that a relayed connection gets no access that a direct one would not get.
func TestRelayAppliesCurrentRestrictions(t *testing.T) {
	t.Parallel()
	l := newStaleLab(t, "plain")
	entry, from, old := l.hostAddrs(103)[:1], l.netnsOf(l.caller), l.nodes[worker].tasks[0]
	l.update()
	l.offer()

	l.ports = slices.Clone(l.ports)
	for i := range l.ports {
		l.ports[i].Allow = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	}
	l.nodes[worker].guards = []Guard{{Tasks: in(old, l.network), Callers: []Caller{{From: []netip.Prefix{netip.MustParsePrefix("10.1.0.99/32")}}}}}
	l.update()
	for client, to := range map[string]netip.AddrPort{l.client: netip.AddrPortFrom(entry[0], 8111), from: netip.AddrPortFrom(l.virtual[0], 80)} {
		if got := l.get(client, "tcp", to.String()); strings.Contains(got, "saw") || got == "timeout" {
			t.Errorf("denied connection to %s: %q, want a rejection", to, got)
		}
	}

	l.ports = nil
	l.update()
	l.serveOn(l.nodes[manager].netns, "the manager's own", 8111)
	l.expect(l.client, l.hostAddrs(103), 8111, "refused")
}

// TestPortsOfOneNodeAreNotRelayed covers host mode, and ports on one address.
func TestPortsOfOneNodeAreNotRelayed(t *testing.T) {
	t.Parallel()
	l := newStaleLab(t, "plain")
	l.publish(8112, l.caller)
	l.publish(8113, l.nodes[worker].tasks[0])
	l.ports[2].HostMode, l.ports[3].HostMode = true, true
	l.ports[4].At, l.ports[5].At = netip.PrefixFrom(l.addr4(103), 32), netip.PrefixFrom(l.addr4(103), 32)
	l.apply()
	l.ports = slices.Delete(l.ports, 2, 4)
	l.update()
	l.offer()
	l.expect(l.client, l.hostAddrs(103), 8112, "caller saw")
	l.expect(l.client, l.hostAddrs(103)[:1], 8113, "old saw")
}

// TestRelayEndsAndChanges checks who may be a relay, and for how long.
func TestRelayEndsAndChanges(t *testing.T) {
	t.Parallel()
	l := newStaleLab(t, "plain")
	entry, offer := l.hostAddrs(103), recipients{offers: []uint32{l.nodes[stale].Index}}
	l.keepSignaling(worker, offer)
	l.balance(l.task(manager, "new", l.network))
	l.update()
	l.expect(l.client, entry, 8111, "old saw") // a worker's offers are ignored

	stop := l.offer()
	if drift := l.diff(stale); len(drift) > 0 {
		t.Errorf("an offer counts as drift: %q", drift)
	}
	kept, err := l.dial(l.netnsOf(l.caller), "tcp", netip.AddrPortFrom(l.virtual[0], 80).String())
	if err != nil {
		t.Fatal(err)
	}
	l.nodes[worker].Manager = true
	l.apply() // the node returns
	n := l.nodes[stale]
	if err := n.plane.in(func(k *kernel.Handle) error { return flows.DeleteStale(k, nil, n.plane.want.Load) }); err != nil {
		t.Fatal(err)
	}
	if got, err := l.request(kept); err != nil {
		t.Errorf("a relayed connection after the node's return: %q, %v", got, err)
	}
	if !l.hasRelay(l.nodes[manager].Index) {
		t.Error("the second manager has displaced a relay that still sends offers")
	}
	stop()
	l.awaitRelay(l.nodes[worker].Index)
}

// TestStaleNodeReachesNoNewOwner moves the addresses in a stale node's tables to other tasks.
func TestStaleNodeReachesNoNewOwner(t *testing.T) {
	for _, mode := range overlayModes() {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			l := newStaleLab(t, mode)
			entry, from, old := l.hostAddrs(103), l.netnsOf(l.caller), l.nodes[worker].tasks[0]
			expectRefused := func() {
				t.Helper()
				l.expect(l.client, entry, 8111, "refused")
				l.expect(from, l.virtual, 80, "refused")
				l.expect(from, in(old, l.network), 80, "refused")
			}
			l.edit = func(w *Want, n *Node) {
				w.Unknown = []Unknown{{Index: n.Index, Addrs: slices.Concat(desired.TaskAddrs(old), l.virtual), Down: true}}
			}
			l.update()
			expectRefused()
			l.expect(l.client, l.hostAddrs(101), 8111, "old saw")

			l.edit = func(_ *Want, n *Node) { n.Silent = true }
			l.update()
			expectRefused()
			l.expect(from, l.hostAddrs(101), 8111, "refused")

			l.edit = func(w *Want, n *Node) { // the addresses move to the manager
				if w.Self.Index == l.nodes[worker].Index {
					w.Tasks, w.Nodes[0].Attachments = nil, old.Attachments
				}
			}
			if err := l.nodes[worker].plane.Detach(t.Context(), old.ID); err != nil {
				t.Fatal(err)
			}
			l.update()
			expectRefused()

			l.edit = func(w *Want, n *Node) { w.Unknown = []Unknown{{Index: n.Index, Addrs: l.virtual}} }
			l.nodes[worker].tasks = nil
			l.balance()
			l.update()
			for _, a := range entry {
				if got := l.get(l.client, "tcp", netip.AddrPortFrom(a, 8111).String()); got != "refused" {
					t.Errorf("through %s to a removed task: %q", a, got)
				}
			}
			l.balance(l.task(manager, "other", l.network))
			l.update()
			l.offer()
			l.expect(from, l.virtual, 80, "refused")
			l.expect(l.client, entry, 8111, "other saw")
		})
	}
}

// TestNewerTaskReachesAStaleNode covers the replacement of an application whose database is on the down node.
func TestNewerTaskReachesAStaleNode(t *testing.T) {
	for _, mode := range overlayModes() {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			l := newStaleLab(t, mode)
			db, guarded := l.caller, l.task(stale, "guarded", l.network)
			old := l.nodes[worker].tasks[0]
			var allowed []netip.Prefix
			for _, a := range in(old, l.network) {
				allowed = append(allowed, netip.PrefixFrom(a, a.BitLen()))
			}
			l.nodes[stale].guards = []Guard{{Tasks: in(guarded, l.network), Callers: []Caller{{From: allowed}}}}
			l.balance(db)
			l.apply()
			l.in(l.nodes[stale].netns, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=2")
			newer := l.task(worker, "newer", l.network)
			l.edit = func(w *Want, n *Node) { // the address of "old" has a new owner too
				w.Unknown = []Unknown{{Index: n.Index, Addrs: slices.Concat(desired.TaskAddrs(newer), desired.TaskAddrs(old)), Down: true}}
			}
			l.update()
			expectNoResponse := func(from Task, to netip.Addr) {
				t.Helper()
				l.timeout = time.Second / 2
				if got := l.get(l.netnsOf(from), "tcp", netip.AddrPortFrom(to, 80).String()); strings.Contains(got, "saw") {
					t.Errorf("from %s to %s: %q", from.ID, to, got)
				}
				l.timeout = 3 * time.Second
			}
			expectNoResponse(newer, l.virtual[0]) // a node without a relay accepts no gateway

			l.offer()
			expectNoResponse(old, in(guarded, l.network)[0])
			if mode == "encrypted network" {
				l.expect(l.netnsOf(newer), l.virtual, 80, "refused")
				return
			}
			var gateways []netip.Addr
			for _, subnet := range desired.NetworksByID(l.networks)[l.network].Subnets {
				gateways = append(gateways, subnet.Addr().Next())
			}
			l.expect(l.netnsOf(newer), l.virtual, 80, "caller saw", gateways...)
			l.expect(l.netnsOf(newer), l.hostAddrs(102), 8111, "caller saw")
			l.expect(l.netnsOf(newer), gateways, 80, "refused")
		})
	}
}

// TestRetiredTaskIsCutOff checks that a replaced task on a down node loses its connections in both directions.
func TestRetiredTaskIsCutOff(t *testing.T) {
	t.Parallel()
	l := newStaleLab(t, "plain")
	old := l.nodes[worker].tasks[0]
	l.update()
	pairs := [][2]Task{{l.caller, old}, {old, l.caller}}
	var requests []func() (string, error)
	for _, p := range pairs {
		c, err := l.dial(l.netnsOf(p[0]), "tcp", netip.AddrPortFrom(in(p[1], l.network)[0], 80).String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.request(c); err != nil {
			t.Fatal(err)
		}
		requests = append(requests, func() (string, error) { return l.request(c) })
	}
	l.edit = func(_ *Want, n *Node) { n.Attachments, n.Retired = nil, desired.TaskAddrs(l.caller) }
	l.update()
	for i, p := range pairs {
		if got, err := requests[i](); err == nil || describeError(err) == "timeout" {
			t.Errorf("open connection from %s: %q, %v, want a reset", p[0].ID, got, err)
		}
		l.expect(l.netnsOf(p[0]), in(p[1], l.network), 80, "refused")
	}
}

// TestProxyFindsItsRelay connects to the ports with which the HTTP proxy reads the node's state.
func TestProxyFindsItsRelay(t *testing.T) {
	t.Parallel()
	l := newStaleLab(t, "plain")
	for i, n := range l.nodes {
		w := l.want(i)
		w.Proxy = true
		n.plane.Set(w)
		if err := n.plane.apply(t.Context(), false); err != nil {
			t.Fatal(err)
		}
		l.serveOn(n.netns, n.ID, 443)
	}
	own, netns := reserved.Tunnel4(l.nodes[stale].Index), l.nodes[stale].netns
	get := func(port uint16) string { return l.get(netns, "tcp", netip.AddrPortFrom(own, port).String()) }
	if relay, down := get(reserved.ProxyRelayPort), get(reserved.ProxyDownPort); relay != "refused" || down != "refused" {
		t.Errorf("on a current node: %q and %q", relay, down)
	}
	l.offer()
	if got, want := get(reserved.ProxyRelayPort), "n1 saw "+own.String(); got != want {
		t.Errorf("with a relay: %q, want %q", got, want)
	}
	stop := l.keepSignaling(worker, recipients{notices: []uint32{l.nodes[stale].Index}})
	l.await("a notice", func() bool { return strings.HasPrefix(get(reserved.ProxyDownPort), "n3 saw") })
	stop()
	l.await("the end of the notice", func() bool { return get(reserved.ProxyDownPort) == "refused" })

	// An external host must not pass for another node's proxy.
	l.ip(l.client, "addr add %s/32 dev e0", reserved.Tunnel4(77))
	l.ip(l.client, "route add %s via %s src %s", own, l.addr4(103), reserved.Tunnel4(77))
	l.ip(netns, "route add default via %s", l.addr4(1))
	l.timeout = time.Second
	if got := l.get(l.client, "tcp", netip.AddrPortFrom(own, 443).String()); got != "timeout" {
		t.Errorf("from outside to the tunnel address: %q", got)
	}
}

// TestMonitorFollowsStaleNodes runs the manager's loops while the stale node's link goes down and up.
func TestMonitorFollowsStaleNodes(t *testing.T) {
	t.Parallel()
	l := newStaleLab(t, "plain")
	m, id := MonitorOf(l.nodes[manager].plane), l.nodes[stale].ID
	ctx, cancel := context.WithCancel(t.Context())
	var loops sync.WaitGroup
	defer loops.Wait()
	defer cancel()
	loops.Go(func() { m.watchSuspects(ctx) })
	loops.Go(func() { m.sendSignals(ctx) })
	l.edit = func(w *Want, n *Node) { w.Relayed = []string{n.ID} }
	l.update()
	l.awaitRelay(l.nodes[manager].Index)

	// The manager's offers still arrive, but the node's frames do not.
	l.in(l.nodes[stale].netns, "sh", "-ec", hostChain("postrouting", "oifname e0 udp dport 4789 drop"))
	l.await("a silent node", func() bool { return m.Unreachable().Silent[id] })
	l.await("the end of the offers", func() bool { return !l.hasRelay(l.nodes[manager].Index) })
}

// TestReturningNodeBalancesAttemptsAgain leaves a connection attempt unanswered while its endpoint's address gets another
// owner. The retransmission must not reach that owner.
func TestReturningNodeBalancesAttemptsAgain(t *testing.T) {
	t.Parallel()
	l := newStaleLab(t, "plain")
	n, w := l.nodes[stale], l.want(stale)
	w.Leaderless = true
	n.plane.Set(w)
	if err := n.plane.apply(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	l.in(l.nodes[worker].netns, "sh", "-ec", hostChain("forward", "tcp dport 80 counter drop"))
	l.timeout = time.Minute
	response := make(chan string, 1)
	go func() { response <- l.get(l.netnsOf(l.caller), "tcp", netip.AddrPortFrom(l.virtual[0], 80).String()) }()
	l.await("an attempt", func() bool {
		return !strings.Contains(l.in(l.nodes[worker].netns, "nft", "list", "table", "inet", "host"), "packets 0 ")
	})

	l.balance(l.task(worker, "new", l.network))
	l.apply()
	l.in(l.nodes[worker].netns, "nft", "delete", "table", "inet", "host")
	if got := <-response; !strings.HasPrefix(got, "new saw") {
		t.Errorf("got %q, want a response from the current endpoint", got)
	}
}

// TestRelayedFlowsEnd checks that a node which has returned does not depend on its former relay for good.
func TestRelayedFlowsEnd(t *testing.T) {
	t.Parallel()
	l := newStaleLab(t, "plain")
	l.update()
	stop := l.offer()
	conns := make(map[string][]net.Conn)
	for _, protocol := range []string{"tcp", "udp"} {
		for from, to := range map[string]netip.AddrPort{
			l.client: netip.AddrPortFrom(l.addr4(103), 8111), l.netnsOf(l.caller): netip.AddrPortFrom(l.virtual[0], 80),
		} {
			c, err := l.dial(from, protocol, to.String())
			if err != nil {
				t.Fatal(err)
			}
			conns[protocol] = append(conns[protocol], c)
		}
	}
	expect := func(step, protocol string, works bool) {
		t.Helper()
		for _, c := range conns[protocol] {
			if got, err := l.request(c); (err == nil) != works || err != nil && describeError(err) == "timeout" {
				t.Errorf("%s, %s to %s: %q, %v", step, protocol, c.RemoteAddr(), got, err)
			}
		}
	}
	expect("relayed", "udp", true)
	stop()
	l.await("the end of the offer", func() bool {
		expect("relayed", "tcp", true)
		return !strings.Contains(l.in(l.nodes[stale].netns, "nft", "list", "map", "ip", "muster", "relay"), "elements")
	})
	l.apply()
	n := l.nodes[stale]
	if err := n.plane.in(func(k *kernel.Handle) error { return flows.DeleteStale(k, nil, n.plane.want.Load) }); err != nil {
		t.Fatal(err)
	}
	l.ip(l.nodes[manager].netns, "link set e0 down")
	expect("the relay is dead", "udp", true)

	w := l.want(stale)
	w.Nodes[manager].Stale, w.Nodes[manager].Down, w.Nodes[manager].Silent = true, true, true
	n.plane.Set(w)
	if err := n.plane.apply(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	expect("the relay is silent", "tcp", false)
}
