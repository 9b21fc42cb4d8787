package ingress

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/reserved"
)

// The nodes of a staleLab.
const manager, worker, stale = 0, 1, 2

// staleLab is a lab whose third node can stop receiving updates.
type staleLab struct {
	*lab

	network string // of the tasks and the VIP
	caller  Task   // on the stale node
	virtual []netip.Addr
	// edit changes the Want of each current node.
	edit func(w *Want, staleNode *Node)
}

// overlayModes lists the ways in which a network's traffic can travel between nodes.
func overlayModes() []string { return []string{"plain", "encrypted network", "all encrypted"} }

// newStaleLab returns a lab in which the port 8111 and a VIP lead to the task "old" on the worker.
func newStaleLab(t *testing.T, mode string) *staleLab {
	t.Helper()
	l := &staleLab{lab: newLab(t, 3, false), network: "front", edit: func(*Want, *Node) {}}
	if mode != "plain" {
		l.encrypt(mode == "all encrypted")
		l.network = "safe"
	}
	l.nodes[manager].Manager = true
	l.apply()
	l.caller = l.task(stale, "caller", l.network)
	l.virtual = []netip.Addr{netip.MustParseAddr("10.1.0.250"), netip.MustParseAddr("fd01::250")}
	if mode != "plain" {
		l.virtual = []netip.Addr{netip.MustParseAddr("10.5.0.250"), netip.MustParseAddr("fd05::250")}
	}
	l.balance(l.task(worker, "old", l.network))
	l.nodes[worker].tasks[0].Ports = []Listener{{Protocol: unix.IPPROTO_TCP, Port: 80}, {Protocol: unix.IPPROTO_UDP, Port: 80}}
	l.apply()
	for i, n := range l.nodes { // WireGuard's handshakes
		if mode != "plain" {
			l.awaitTunnels(i, n)
		}
	}
	return l
}

func (l *staleLab) awaitTunnels(i int, n *labNode) {
	l.t.Helper()
	var others []string
	for _, other := range l.want(i).Nodes {
		others = append(others, other.ID)
	}
	for range 30 {
		if got, err := (Trace{n.plane}).Tunnels(l.t.Context(), others[:1]); err != nil || len(got) > 0 {
			continue
		}
		if got, err := (Trace{n.plane}).Tunnels(l.t.Context(), others[1:]); err == nil && len(got) == 0 {
			return
		}
	}
	l.t.Fatalf("the tunnels of %s do not work", n.ID)
}

// balance makes the tasks the only endpoints of the port and the VIP.
func (l *staleLab) balance(tasks ...Task) {
	l.ports, l.services = nil, []Service{{Network: l.network, Virtual: l.virtual}}
	l.publish(8111, tasks...)
	for _, t := range tasks {
		l.services[0].Endpoints = append(l.services[0].Endpoints, in(t, l.network)...)
	}
}

// current returns the Want of a node that has a session, while the third node is down.
func (l *staleLab) current(i int) *Want {
	w := l.want(i)
	n := &w.Nodes[len(w.Nodes)-1]
	n.Stale, n.Down, n.Found = true, true, nil
	l.edit(w, n)
	return w
}

// update applies the lab's desired state to all nodes but the stale one.
func (l *staleLab) update() {
	l.t.Helper()
	for _, i := range []int{manager, worker} {
		l.nodes[i].plane.Set(l.current(i))
		if err := l.nodes[i].plane.apply(l.t.Context(), false); err != nil {
			l.t.Fatal(err)
		}
	}
}

// keepSignaling sends signals from a node until the returned function is called.
func (l *staleLab) keepSignaling(from int, to recipients) (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var sending sync.WaitGroup
	sending.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
			if err := to.send(ctx, l.nodes[from].netns, DefaultPort); err != nil && ctx.Err() == nil {
				l.t.Error(err)
			}
		}
	})
	stop = func() { cancel(); sending.Wait() }
	l.t.Cleanup(stop)
	return stop
}

// offer makes the manager the stale node's relay until the returned function is called.
func (l *staleLab) offer() (stop func()) {
	l.t.Helper()
	stop = l.keepSignaling(manager, recipients{offers: []uint32{l.nodes[stale].Index}})
	l.awaitRelay(l.nodes[manager].Index)
	return stop
}

// hasRelay reports whether the stale node uses the node with the given index in both families.
func (l *staleLab) hasRelay(index uint32) bool {
	has := func(family string, a netip.Addr) bool {
		return strings.Contains(l.in(l.nodes[stale].netns, "nft", "list", "map", family, "muster", "relay_addr"), a.String()+" }")
	}
	return has("ip", reserved.Tunnel4(index)) && has("ip6", reserved.Tunnel6(index))
}

func (l *staleLab) awaitRelay(index uint32) {
	l.t.Helper()
	l.await(fmt.Sprint("a relay with index ", index), func() bool { return l.hasRelay(index) })
}

func (l *lab) await(what string, holds func() bool) {
	l.t.Helper()
	deadline := time.After(30 * time.Second)
	for tick := time.Tick(50 * time.Millisecond); !holds(); {
		select {
		case <-tick:
		case <-deadline:
			l.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// expect sends a request over TCP and UDP to each address, and compares the start of the response. If the response is
// "NAME saw", the server must have seen the address at the same position in clients.
func (l *lab) expect(from string, to []netip.Addr, port uint16, want string, clients ...netip.Addr) {
	l.t.Helper()
	for i, a := range to {
		full := want
		if len(clients) > 0 {
			full += " " + clients[i].String()
		}
		for _, protocol := range []string{"tcp", "udp"} {
			if got := l.get(from, protocol, netip.AddrPortFrom(a, port).String()); !strings.HasPrefix(got, full) {
				l.t.Fatalf("%s from %s to %s port %d: %q, want %q", protocol, from, a, port, got, full)
			}
		}
	}
}

func (l *lab) hostAddrs(i int) []netip.Addr { return []netip.Addr{l.addr4(i), l.addr6(i)} }
