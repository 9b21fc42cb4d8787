package ingress

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/muster/muster/ingress/internal/tunnel"
	"github.com/muster/muster/ingress/namespace"
)

// TestTunnelsAreProbedSeparately checks that a probe fails exactly if its tunnel carries no traffic.
func TestTunnelsAreProbedSeparately(t *testing.T) {
	t.Parallel()
	const noErrors = "; nft 'table inet host { chain out { type filter hook output priority 0; icmp type destination-unreachable drop; }; }'"
	for name, tt := range map[string]struct{ harm, want string }{
		"reverse-path filter":    {"sysctl -qw net.ipv4.conf.all.rp_filter=2", "[true true]"},
		"no ICMP":                {hostChain("input", "meta l4proto icmp drop") + noErrors, "[true true]"},
		"VXLAN closed":           {hostChain("input", "iifname e0 udp dport 4789 drop"), "[false true]"},
		"WireGuard input closed": {hostChain("input", "iifname muwg0 udp dport 4789 drop"), "[true false]"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 2, false)
			l.encrypt(false)
			l.apply()
			expect := func(node int, want string, attempts int) {
				var got []bool
				var err error
				for range attempts {
					w := l.want(node)
					if got, err = tunnel.Ping(t.Context(), l.nodes[node].netns, w, tunnel.Paths(w, DefaultPort), make([]int, 2*len(w.Nodes))); fmt.Sprint(got) == want {
						return
					}
				}
				t.Fatalf("responses on the plain and encrypted tunnel of node %d: %v, %v, want %s", node, got, err, want)
			}
			expect(0, "[true true]", 30) // waits for the handshake
			l.in(l.nodes[0].netns, "sh", "-ec", tt.harm)
			expect(0, tt.want, 3)
			expect(1, tt.want, 3)
		})
	}
}

func TestPeerInOtherFamily(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2, false)
	l.nodes[1].Underlay = l.addr6(102)
	l.apply()
	// The second probe of a node is still running when its kernel gives up on ARP, and reports that to itself.
	for _, i := range []int{0, 0, 1} {
		n := l.nodes[i]
		got, err := Trace{n.plane}.Tunnels(t.Context(), []string{l.nodes[1-i].ID})
		if err != nil || len(got) != 1 || got[0].Fault != FamilyMismatch {
			t.Errorf("findings of %s: %v, %v, want the address family", n.ID, got, err)
		}
		if drift := l.diff(i); len(drift) > 0 {
			t.Error(drift)
		}
	}
}

func TestListenerInWrongFamily(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		v6               bool
		at, listens, fix string
	}{
		"IPv6 nodes":         {true, "", "tcp4", "tcp6"},
		"IPv6 port":          {false, "::/0", "tcp4", "tcp6"},
		"IPv6-only listener": {false, "", "tcp6", "tcp4"},
		"IPv4 nodes":         {false, "", "tcp4", ""},
		"dual-stack socket":  {false, "", "tcp", ""},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, 1, tt.v6)
			l.apply()
			task := l.task(0, "a")
			l.publish(8001, task)
			l.ports[0].At, _ = netip.ParsePrefix(tt.at)
			l.ports[0].Endpoints[0].Addr4 = netip.AddrPortFrom(endpoint(task).Addr4.Addr(), 81)
			l.apply()
			listen := func(network string) error {
				err := namespace.In(l.netnsOf(task), func() error {
					socket, err := net.Listen(network, ":81")
					if err == nil {
						t.Cleanup(func() { socket.Close() })
					}
					return err
				})
				return errors.Join(err, MonitorOf(l.nodes[0].plane).Listeners(t.Context()))
			}
			err := listen(tt.listens)
			if tt.fix != "" {
				if f, ok := errors.AsType[*Finding](err); !ok || fmt.Sprint(f.Ports) != "[8001/tcp]" {
					t.Errorf("got %v, want a finding for 8001/tcp", err)
				}
				err = listen(tt.fix)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}
