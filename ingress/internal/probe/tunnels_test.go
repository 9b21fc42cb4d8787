package probe

import (
	"net/netip"
	"testing"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/tunnel"
)

func TestCauseOfOutage(t *testing.T) {
	node := func(underlay, nat string, noInbound bool) desired.Node {
		translated, _ := netip.ParseAddr(nat)
		return desired.Node{Underlay: netip.MustParseAddr(underlay), NAT: translated, NoInbound: noInbound}
	}
	public, public2 := node("203.0.113.1", "", false), node("203.0.113.2", "", false)
	cloud, cloud2 := node("10.0.0.1", "203.0.113.3", false), node("10.0.0.2", "203.0.113.4", false)
	home, home2 := node("192.168.1.1", "203.0.113.5", true), node("192.168.1.2", "203.0.113.6", true)
	for name, tt := range map[string]struct {
		self, peer            desired.Node
		encrypted, hostSilent bool
		want                  Fault
	}{
		"closed port":                   {public, public2, false, false, TunnelSilent},
		"no route":                      {public, public2, false, true, PeerUnreachable},
		"IPv6 peer":                     {public, node("2001:db8::1", "", false), false, false, FamilyMismatch},
		"translated peer":               {public, cloud, false, true, BehindNAT},
		"translated self":               {cloud, public, false, false, BehindNAT},
		"two providers":                 {cloud, cloud2, true, true, BehindNAT},
		"closed port at one provider":   {cloud, cloud2, false, false, TunnelSilent},
		"closed port for a home worker": {public, home, true, true, TunnelSilent},
		"closed port, seen from home":   {home, public, true, false, TunnelSilent},
		"two homes":                     {home, home2, true, true, PeerUnreachable},
		"two homes with one address":    {home, home, true, false, PeerUnreachable},
	} {
		path := tunnel.Path{Key: tunnel.KeyOf(&tt.peer, ""), Node: &tt.peer, Encrypted: tt.encrypted}
		if got, reason := causeOf(tt.self, tunnel.Outage{Path: path, HostSilent: tt.hostSilent}, 4789); got != tt.want {
			t.Errorf("%s: fault %d (%s), want %d", name, got, reason, tt.want)
		}
	}
}
