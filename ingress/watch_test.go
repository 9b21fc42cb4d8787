package ingress

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/internal/watch"
)

// TestWatch breaks one thing at a time. The resync interval is an hour, so only notifications can
// trigger the repair.
func TestWatch(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a, b := l.task(0, "a"), l.task(1, "b")
	l.publish(8001, a, b)
	l.apply()
	n := l.nodes[0]
	link := reserved.TaskLink("a")
	for name, harm := range map[string]string{
		"ruleset flushed":            "nft flush ruleset",
		"table":                      "nft delete table ip muster",
		"zones":                      "nft delete table ip6 muster_zones",
		"element":                    "nft delete element ip muster endpoints { tcp . 8001 . 1 }",
		"rule added":                 "nft add rule ip muster forward drop",
		"routing rules":              "ip rule del priority 4789; ip rule del priority 4790; ip rule del priority 4791",
		"IPv6 routing rule":          "ip -6 rule del priority 4790",
		"routing table of a node":    "ip route flush table 47890002",
		"routes":                     "ip route flush proto 109",
		"IPv6 routes":                "ip -6 route flush proto 109",
		"addresses":                  "ip addr flush dev mu0",
		"neighbour":                  "ip neigh del 169.254.128.2 dev mu0",
		"FDB entry":                  "bridge fdb del 02:6d:75:00:00:02 dev mu0 dst 10.77.0.102",
		"device down":                "ip link set mu0 down",
		"device down and up":         "ip link set mu0 down; ip link set mu0 up",
		"device deleted":             "ip link del mu0",
		"MTU":                        "ip link set mu0 mtu 1400",
		"veth deleted":               "ip link del " + link,
		"task's route":               "ip route del 10.88.0.10 dev " + link,
		"forwarding":                 "sysctl -qw net.ipv4.ip_forward=0",
		"IPv6 forwarding":            "sysctl -qw net.ipv6.conf.all.forwarding=0",
		"forwarding of the underlay": "sysctl -qw net.ipv4.conf.e0.forwarding=0",
		"forwarding of a veth":       "sysctl -qw net.ipv4.conf." + link + ".forwarding=0",
		"strict rp_filter on a veth": "sysctl -qw net.ipv4.conf." + link + ".rp_filter=1",
		"IPv6 switched off":          "sysctl -qw net.ipv6.conf.all.disable_ipv6=1",
		"reverse path filter":        "sysctl -qw net.ipv4.conf.mu0.rp_filter=1",
	} {
		t.Run(name, func(t *testing.T) {
			runPlane(t, n.plane)
			before := n.plane.Repairs()
			l.in(n.netns, "sh", "-c", harm)
			timeout := time.After(20 * time.Second)
			for n.plane.Repairs() == before || len(l.diff(0)) > 0 {
				select {
				case <-n.applied:
				case <-timeout:
					t.Fatalf("%d repairs, still drifted: %q", n.plane.Repairs()-before, l.diff(0))
				}
			}
		})
	}
}

// TestWatchIgnoresOwnChanges checks that adding and removing endpoints and tasks does not trigger a full check. An
// external deletion must trigger a full check.
func TestWatchIgnoresOwnChanges(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	l.publish(8001, l.task(0, "a", "front"), l.task(1, "b", "front"))
	l.apply()
	p := l.nodes[0].plane
	for _, run := range []func(context.Context){p.watcher.WatchRoutes, p.watcher.WatchTables} {
		ctx, cancel := context.WithCancel(t.Context())
		watching := make(chan struct{})
		go func() { defer close(watching); run(ctx) }()
		t.Cleanup(func() { cancel(); <-watching })
		select { // each watcher signals once when it has subscribed
		case <-p.watcher.Changed():
			p.watcher.Take()
		case <-time.After(20 * time.Second):
			t.Fatal("the watcher did not start")
		}
	}
	// noticed waits until all earlier events have been read.
	noticed := func() (lost []watch.Deletion, others bool) {
		t.Helper()
		end := netstate.Route{Dst: netip.MustParsePrefix("192.0.2.1/32"), Via: addr("192.0.2.2"), Table: unix.RT_TABLE_MAIN}
		l.ip(l.nodes[0].netns, "route add 192.0.2.1 via 192.0.2.2 dev e0 onlink proto 109")
		l.ip(l.nodes[0].netns, "route del 192.0.2.1")
		timeout := time.After(20 * time.Second)
		for {
			some, more := p.watcher.Take()
			lost, others = append(lost, some...), others || more
			if i := slices.Index(lost, watch.Deletion{Route: end}); i >= 0 {
				return lost[:i], others
			}
			select {
			case <-p.watcher.Changed():
			case <-timeout:
				t.Fatalf("the watcher reported %v, but not the deletion of %s", lost, end)
			}
		}
	}
	l.task(0, "c", "front")
	l.task(1, "d", "back")
	l.apply()
	for i, n := range l.nodes {
		if err := n.plane.Detach(t.Context(), n.tasks[1].ID); err != nil {
			t.Fatal(err)
		}
		l.nodes[i].tasks = n.tasks[:1]
	}
	l.apply()
	lost, others := noticed()
	if len(lost) == 0 || others || slices.ContainsFunc(lost, p.isDesired) {
		t.Errorf("after our own changes: external changes %t, deletions %v", others, lost)
	}
	l.in(l.nodes[0].netns, "sh", "-ec", "ip route add default via 10.77.0.1; ip route replace default via 10.77.0.2")
	if lost, others := noticed(); others || slices.ContainsFunc(lost, p.isDesired) {
		t.Errorf("after a change of the host's own route: external changes %t, deletions %v", others, lost)
	}
	for _, harm := range append(replacements, "ip link del "+reserved.TaskLink("a"), "ip route del 10.1.0.11", "ip -6 route del fd88::11") {
		l.in(l.nodes[0].netns, "sh", "-c", harm)
		if lost, _ := noticed(); !slices.ContainsFunc(lost, p.isDesired) {
			t.Errorf("after %q: deletions %v include no desired object", harm, lost)
		}
		l.applyNode(0, true)
		if drift := l.diff(0); len(drift) > 0 {
			t.Errorf("after %q and a resync: %q", harm, drift)
		}
		noticed()
	}
}

// replacements overwrite entries. The kernel reports no deletion for them.
var replacements = []string{
	"ip route replace blackhole 10.88.0.10/32",
	"ip route replace 10.88.0.11 via 10.77.0.1",
	"ip route replace prohibit 169.254.128.2",
	"ip route replace default dev e0 table 47890002",
	"ip -6 route replace unreachable fd88::10",
	"ip -6 route replace blackhole fd88::11",
	"ip neigh replace 169.254.128.2 lladdr 02:00:00:00:00:01 dev mu0",
	"bridge fdb replace 02:6d:75:00:00:02 dev mu0 dst 10.77.0.1",
}

// runPlane runs the plane until the test ends.
func runPlane(t testing.TB, p *Plane) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run returned %v", err)
		}
	})
}

// TestAttachOverridesSysctlDefaults checks that a task is reachable even if the node's defaults for new
// devices would isolate it.
func TestAttachOverridesSysctlDefaults(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	for _, s := range []string{"net.ipv4.conf.default.forwarding=0", "net.ipv4.conf.default.rp_filter=1", "net.ipv4.conf.all.src_valid_mark=1"} {
		l.in(l.nodes[1].netns, "sysctl", "-qw", s)
	}
	l.publish(8001, l.task(1, "b"))
	l.apply()
	if got := l.get(l.client, "tcp", "10.77.0.101:8001"); !strings.HasSuffix(got, "saw 10.77.0.1") {
		t.Errorf("the task of another node: %q", got)
	}
}
