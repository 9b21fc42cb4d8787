package ingress

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
)

// TestFramesOnASecondLink connects two nodes with a second link, e1, and sends the second node's frames over it.
func TestFramesOnASecondLink(t *testing.T) {
	t.Parallel()
	const (
		public = "ip addr add 203.0.113.1/24 dev e1; ip route add default via $NEXT; "
		detour = "ip route add $PEER via $NEXT"
	)
	for name, tt := range map[string]struct{ receiver, sender, want string }{
		"public link":                        {public, detour, "timeout"},
		"link with the default route":        {"ip route add default via $NEXT", detour, "timeout"},
		"another address":                    {"", "bridge fdb replace 02:6d:75:00:00:01 dev mu0 dst $NEXT", "timeout"},
		"asymmetric private links":           {"", detour, "a saw"},
		"public link that leads to the peer": {public + detour, detour, "a saw"},
		"address on loopback":                {public + "ip addr del $SELF/$BITS dev e0; ip addr add $SELF dev lo; ip addr add ${SELF%101}99/$BITS dev e0 nodad; ip link set lo mtu 1500", detour, "a saw"},
	} {
		for family, vars := range map[string][2]string{
			"IPv4": {"SELF=10.77.0.101 PEER=10.77.0.102 OWN=10.78.0.1 NEXT=10.78.0.2 BITS=24", "PEER=10.77.0.101 OWN=10.78.0.2 NEXT=10.78.0.1 BITS=24"},
			"IPv6": {"SELF=fd77::101 PEER=fd77::102 OWN=fd78::1 NEXT=fd78::2 BITS=64", "PEER=fd77::101 OWN=fd78::2 NEXT=fd78::1 BITS=64"},
		} {
			t.Run(name+" "+family, func(t *testing.T) {
				l := newLab(t, 2, family == "IPv6")
				l.apply()
				l.publish(8001, l.task(0, "a"))
				l.apply()
				l.ip(l.nodes[0].netns, "link add e1 up type veth peer name e1 netns %s", filepath.Base(l.nodes[1].netns))
				l.ip(l.nodes[1].netns, "link set e1 up")
				for i, script := range []string{tt.receiver, tt.sender} {
					l.in(l.nodes[i].netns, "sh", "-ec", vars[i]+"; sysctl -qw net.ipv4.conf.e1.rp_filter=2; ip addr add $OWN/$BITS dev e1 nodad; ip addr add fe80::${OWN##*[.:]}/64 dev e1 nodad; ip addr add fe80::${OWN##*[.:]}/64 dev e0 nodad; "+script)
				}
				l.applyNode(0, true)
				if tt.want == "timeout" {
					l.timeout = 500 * time.Millisecond
				}
				if got := l.get(l.client, "tcp", "10.77.0.102:8001"); !strings.HasPrefix(got, tt.want) {
					t.Errorf("got %q, want %q", got, tt.want)
				}
			})
		}
	}
}

// TestBoundPortsFromOtherLinks routes to a node's addresses through the device that has its default route.
func TestBoundPortsFromOtherLinks(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, false)
	l.in(l.nodes[0].netns, "sh", "-ec", `ip route add default via 10.77.0.1; ip link add e1 up type bridge
		for a in 10.78.0.1/24 fd78::1/64 10.77.0.50/32; do ip addr add $a dev e1 nodad; done`)
	l.in(l.client, "sh", "-ec", `ip addr flush dev lo; sysctl -qw net.ipv4.conf.e0.route_localnet=1
		ip route add default via 10.77.0.101; ip route add default via fd77::101`)
	l.apply()
	task := l.task(0, "a")
	for at, want := range map[string]string{
		"10.78.0.1:81": "timeout", "[fd78::1]:82": "timeout", "127.0.0.1:83": "timeout", "10.77.0.101:84": "a saw", "10.77.0.50:85": "a saw",
	} {
		bound := netip.MustParseAddrPort(at)
		l.ports = []Port{{Protocol: unix.IPPROTO_TCP, Published: bound.Port(), At: cidr.Host(bound.Addr()), Endpoints: []Endpoint{endpoint(task)}}}
		l.apply()
		l.timeout = 3 * time.Second
		if want == "timeout" {
			l.timeout = 500 * time.Millisecond
		}
		if got := l.get(l.client, "tcp", at); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", at, got, want)
		}
	}
	if drift := l.diff(0); len(drift) > 0 {
		t.Error(drift)
	}
}
