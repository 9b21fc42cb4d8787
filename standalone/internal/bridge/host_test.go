package bridge

import (
	"strings"
	"testing"
	"time"
)

// TestForeignRouting imitates Tailscale with an exit node, and then replaces and shadows the route to a container.
func TestForeignRouting(t *testing.T) {
	inLab(t, func(l *lab) {
		l.run(onHost, "ip rule add priority 5270 lookup 52", "ip route add blackhole default table 52", "ip route add throw 192.0.2.0/24 table 52")
		l.create(&spec{Name: "app", Ipv6: true, Subnets: subnets("172.30.0.0/24", "fd30::/64")})
		web := l.start(container("web", ports{{Published: 8080, Target: 80}}, "app"))
		l.expect(call{"with a VPN", l.peer, "tcp", hostAddr + ":8080", "web " + peerAddr})
		l.run(onHost, "ip route replace blackhole 172.30.0.0/24", "ip route del fd30::/64")
		for _, to := range []string{"172.30.0.2:80", "[fd30::2]:80"} {
			l.eventually("the route to "+to, func() bool {
				conn, err := dial(onHost, "tcp", to, time.Second)
				return err == nil && conn.Close() == nil
			})
		}
		l.must(l.m.Diverted())
		l.run(onHost, "ip route add blackhole "+addrOf(web))
		if err := l.m.Diverted(); err == nil || !strings.Contains(err.Error(), "route to "+addrOf(web)) {
			l.Errorf("with a shadowing route: %v", err)
		}
		l.must(l.m.Detach(l.Context(), web))
		l.stop()
		if rules := l.run(onHost, "ip rule") + l.run(onHost, "ip -6 rule"); strings.Contains(rules, "4793") {
			l.Errorf("rules remain:\n%s", rules)
		}
	})
}
