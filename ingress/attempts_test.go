package ingress

import (
	"net/netip"
	"strings"
	"testing"
)

// holdAttempts starts a hold on the stale node while the worker drops that node's frames, as an older release does with
// a down node. The worker then accepts the frames again, as after the registration.
func (l *staleLab) holdAttempts() (release func(map[netip.Addr]bool) error) {
	l.t.Helper()
	peer := l.nodes[worker].netns
	l.in(peer, "sh", "-ec", hostChain("input", "ip saddr "+l.nodes[stale].Underlay.String()+" drop"))
	release, err := l.nodes[stale].plane.HoldAttempts(l.t.Context(), l.want(stale))
	if err != nil || release == nil {
		l.t.Fatalf("no hold: %v", err)
	}
	l.in(peer, "nft", "delete", "table", "inet", "host")
	return release
}

// TestHeldAttemptsUseTheCurrentTables gives a VIP a new endpoint during a hold, for the same service or for another.
func TestHeldAttemptsUseTheCurrentTables(t *testing.T) {
	t.Parallel()
	l := newStaleLab(t, "plain")
	l.timeout *= 10
	old, next := l.nodes[worker].tasks[0], l.task(worker, "new", l.network)
	for family, vip := range l.virtual {
		for isReused, want := range map[bool]string{false: "new saw", true: "connection abort"} {
			l.balance(old)
			l.apply()
			release := l.holdAttempts()
			response := make(chan string, 1)
			go func() { response <- l.get(l.netnsOf(l.caller), "tcp", netip.AddrPortFrom(vip, 80).String()) }()
			l.await("an attempt", func() bool {
				rules := l.in(l.nodes[stale].netns, "nft", "list", "table", []string{"ip", "ip6"}[family], "muster_attempts")
				return len(response) > 0 || !strings.Contains(rules, "packets 0 ")
			})
			l.balance(next)
			l.apply()
			if err := release(map[netip.Addr]bool{vip: isReused}); err != nil {
				t.Fatal(err)
			}
			if got := <-response; !strings.Contains(got, want) {
				t.Errorf("%s, reused: %t: got %q, want %q", vip, isReused, got, want)
			}
		}
	}
	if tables := l.in(l.nodes[stale].netns, "nft", "list", "tables"); strings.Contains(tables, "muster_attempts") {
		t.Errorf("the hold has left a table:\n%s", tables)
	}
}

func TestHoldSparesOtherTrafficAndExpires(t *testing.T) {
	t.Parallel()
	l := newStaleLab(t, "plain")
	local, onManager := l.task(stale, "local", l.network), l.task(manager, "other", l.network)
	client := l.task(worker, "client", l.network)
	l.apply()
	n, caller := l.nodes[stale], l.netnsOf(l.caller)
	if release, err := n.plane.HoldAttempts(t.Context(), l.want(stale)); release != nil || err != nil {
		t.Fatalf("all peers respond, but there is a hold, or an error: %v", err)
	}
	open, err := l.dial(caller, "tcp", netip.AddrPortFrom(l.virtual[0], 80).String())
	if err != nil {
		t.Fatal(err)
	}

	l.holdAttempts()
	if _, err := l.request(open); err != nil {
		t.Errorf("an established connection: %v", err)
	}
	l.expect(caller, in(local, l.network), 80, "local")
	l.expect(caller, in(onManager, l.network), 80, "other")
	l.expect(l.netnsOf(client), in(local, l.network), 80, "local")
	for _, family := range []string{"ip", "ip6"} {
		list := func() string { return l.in(n.netns, "nft", "list", "table", family, "muster_attempts") }
		if rules := list(); !strings.Contains(rules, "packets 0 ") {
			t.Errorf("the hold has dropped packets:\n%s", rules)
		}
		l.await("the end of the hold", func() bool { return !strings.Contains(list(), "expires") })
	}
	l.expect(caller, l.virtual, 80, "old")
}
