package ingress

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/conntrack"
	"github.com/muster/muster/ingress/internal/flows"
	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
)

// TestFramesAreNotTracked checks that a connection across two nodes is tracked once. The VXLAN frames that carry the
// connection are not tracked. They use a different source port for each connection.
func TestFramesAreNotTracked(t *testing.T) {
	const connections = 50
	for name, v6 := range map[string]bool{"IPv4 underlay": false, "IPv6 underlay": true} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, 2, v6)
			l.apply()
			l.publish(8001, l.task(1, "a"))
			l.apply()
			called := "10.77.0.101:8001"
			for i := range connections {
				c, err := l.dial(l.client, "tcp4", called)
				if err != nil {
					t.Fatal(err)
				}
				if _, err := l.request(c); err != nil {
					t.Fatalf("connection %d: %v", i, err)
				}
			}
			for _, n := range l.nodes {
				counts := make(map[string]int)
				err := namespace.In(n.netns, func() error {
					return flows.Each(conntrack.Filter{}, func(f *conntrack.Flow) {
						counts[fmt.Sprintf("%d to port %d", f.Protocol, f.Called.Port())]++
					})
				})
				if err != nil {
					t.Fatal(err)
				}
				t.Logf("node %s tracks %v", n.ID, counts)
				if frames := counts[fmt.Sprintf("%d to port %d", unix.IPPROTO_UDP, DefaultPort)]; frames > 0 {
					t.Errorf("node %s tracks frames as %d flows, for %d connections", n.ID, frames, connections)
				}
			}
		})
	}
}

// TestBridgesCannotReachTheOverlayPort checks that a node forwards the UDP traffic of a bridge network's container to
// another node, except to the VXLAN port.
func TestBridgesCannotReachTheOverlayPort(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	node, peer, container := l.nodes[0], l.nodes[1], l.netns("ctr")
	l.ip(node.netns, "link add mb0 group %d type veth peer name eth0 netns %s", ruleset.BridgeGroup, strings.TrimPrefix(container, "/run/netns/"))
	l.ip(node.netns, "addr add 172.17.0.1/16 dev mb0")
	l.ip(node.netns, "link set mb0 up")
	l.ip(container, "addr add 172.17.0.2/16 dev eth0")
	l.ip(container, "link set eth0 up")
	l.ip(container, "route add default via 172.17.0.1")
	l.ip(peer.netns, "route add 172.17.0.0/16 via %s", node.Underlay)
	l.serveOn(peer.netns, "peer", 81)
	l.in(peer.netns, "nft", fmt.Sprintf("add table ip seen; add chain ip seen in { type filter hook prerouting priority -400; }; "+
		"add rule ip seen in ip saddr 172.17.0.2 udp dport %d counter", DefaultPort))
	c, err := l.dial(container, "udp4", netip.AddrPortFrom(peer.Underlay, DefaultPort).String())
	if err == nil {
		_, err = c.Write([]byte("?"))
	}
	if err != nil {
		t.Fatal(err)
	}
	// This request takes the same path, so its response proves that the datagram has been processed.
	if got := l.get(container, "udp4", netip.AddrPortFrom(peer.Underlay, 81).String()); !strings.HasPrefix(got, "peer") {
		t.Errorf("another port answers %q", got)
	}
	if seen := l.in(peer.netns, "nft", "list", "table", "ip", "seen"); !strings.Contains(seen, "counter packets 0 ") {
		t.Errorf("the datagram reached the other node:\n%s", seen)
	}
}
