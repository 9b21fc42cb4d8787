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
		l.must(l.m.Diverted(l.Context()))
		l.run(onHost, "ip route add blackhole "+addrOf(web))
		if err := l.m.Diverted(l.Context()); err == nil || !strings.Contains(err.Error(), "route to "+addrOf(web)) {
			l.Errorf("with a shadowing route: %v", err)
		}
		l.must(l.m.Detach(l.Context(), web.GetId()))
		l.stop()
		if rules := l.run(onHost, "ip rule") + l.run(onHost, "ip -6 rule"); strings.Contains(rules, "4793") {
			l.Errorf("rules remain:\n%s", rules)
		}
	})
}

// TestPrivatePort connects to a private address from the neighbor, whose link has public addresses.
func TestPrivatePort(t *testing.T) {
	inLab(t, func(l *lab) {
		l.run(onHost, "ip link add lan0 up type bridge", "ip addr add 10.9.0.1/24 dev lan0", "ip addr add 10.8.0.1/32 dev lo")
		l.start(container("web", ports{
			{HostIp: "10.9.0.1", Published: 81, Target: 80}, {HostIp: "10.8.0.1", Published: 82, Target: 80}, {Published: 83, Target: 80},
		}, "bridge"))
		l.expect(
			call{"a private address", l.peer, "tcp", "10.9.0.1:81", ""},
			call{"a local client", onHost, "tcp", "10.9.0.1:81", "web 10.9.0.1"},
			call{"an address on loopback", l.peer, "tcp", "10.8.0.1:82", "web " + peerAddr},
			call{"all addresses", l.peer, "tcp", "10.9.0.1:83", "web " + peerAddr})
	})
}
