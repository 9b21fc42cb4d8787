package ingress

import (
	"errors"
	"strings"
	"testing"

	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/internal/finding"
)

// vpnTable has the routes of Tailscale with an exit node and access to the LAN.
const vpnTable = `ip link add vpn0 up type veth peer name vpn1; ip link set vpn1 up
	ip route add default dev vpn0 table 52; ip route add throw 10.77.0.0/24 table 52
	ip -6 route add default dev vpn0 table 52; ip -6 route add throw fd77::/64 table 52`

// TestForeignRouting adds routes and rules on both nodes. Traffic must flow, either at once or after the commands of
// the finding.
func TestForeignRouting(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ harm, want string }{
		"Tailscale":        {"ip rule add priority 5270 lookup 52; ip -6 rule add priority 5270 lookup 52", ""},
		"unrelated rule":   {"ip rule add priority 100 to 192.0.2.0/24 lookup 52", ""},
		"early rule":       {"ip rule add priority 100 lookup 52; ip -6 rule add priority 100 lookup 52", `"ip -6 rule", priorities [100]`},
		"wg-quick":         {"ip rule add not fwmark 51820 lookup 52; ip rule add lookup main suppress_prefixlength 0", "[4787 4788]"},
		"shadowing routes": {"ip route prepend blackhole 10.88.0.10; ip route add fd88::11 dev vpn0 metric 1", "route to 10.88.0.10 and"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, 2, false)
			l.apply()
			l.publish(8001, l.task(0, "a"))
			l.publish(8002, l.task(1, "b"))
			l.apply()
			for _, n := range l.nodes {
				l.in(n.netns, "sh", "-ec", vpnTable+"; "+tt.harm)
				check := func() error { return namespace.In(n.netns, func() error { return Diverted(nil) }) }
				if tt.want != "" {
					f, ok := errors.AsType[*finding.Error](check())
					if !ok || !strings.Contains(f.Text, tt.want) {
						t.Fatalf("got %v, want %q", check(), tt.want)
					}
					l.in(n.netns, "sh", "-ec", strings.Join(f.Commands, "\n"))
				}
				if err := check(); err != nil {
					t.Error(err)
				}
			}
			l.expectAllPaths(t)
			if got := l.nodes[0].plane.Probe(t.Context()); len(got) > 0 {
				t.Errorf("findings: %v", got)
			}
		})
	}
}
