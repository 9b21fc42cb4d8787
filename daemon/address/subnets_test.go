package address

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/cidr"
)

func TestDefaultPoolAvoidsTheSite(t *testing.T) {
	for name, tt := range map[string]struct{ own, routed, server, given, want string }{
		"LAN":             {own: "192.168.1.0/24", want: "10.128.0.0/9"},
		"Google Cloud":    {own: "10.132.0.2/32", want: "10.64.0.0/10"},
		"name server":     {server: "10.200.0.53", want: "10.64.0.0/10"},
		"two pools used":  {own: "10.132.0.2/32", server: "10.64.0.1", want: "10.32.0.0/11"},
		"narrow route":    {routed: "10.128.0.0/24", want: "10.128.0.0/9"},
		"wide route":      {routed: "10.0.0.0/8", want: "172.24.0.0/14"},
		"full VPN":        {routed: "0.0.0.0/1 128.0.0.0/1", want: "10.128.0.0/9"},
		"everything used": {routed: "10.0.0.0/8 172.16.0.0/12"},
		"given":           {own: "10.132.0.2/32", given: "10.128.0.0/9", want: "10.128.0.0/9"},
		"only IPv6 given": {own: "10.132.0.2/32", given: "fd00::/48", want: "fd00::/48 10.64.0.0/10"},
	} {
		var h Host
		for own, list := range map[bool]string{true: tt.own, false: tt.routed} {
			for _, p := range cidr.ParseAll(strings.Fields(list)) {
				h.Near = append(h.Near, ingress.Nearby{Prefix: p, Own: own})
			}
		}
		if tt.server != "" {
			h.Servers = append(h.Servers, netip.MustParseAddr(tt.server))
		}
		if got := strings.Join(h.AddrPools(strings.Fields(tt.given)), " "); got != tt.want {
			t.Errorf("%s: pools = %q, want %q", name, got, tt.want)
		}
	}
}

func TestSubnetMustNotContainANameServer(t *testing.T) {
	h := Host{Servers: []netip.Addr{netip.MustParseAddr("10.128.0.53")}}
	if err := h.MustBeApart([]string{"10.128.0.0/16"}); err == nil || !strings.Contains(err.Error(), "10.128.0.53") {
		t.Errorf("MustBeApart = %v, want an error that names the server", err)
	}
}

func TestNearbyNetworksExcludeLoopbackAndDefaultRoutes(t *testing.T) {
	near, err := ingress.NearbyNetworks()
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range near {
		if n.Prefix.Bits() == 0 || n.Prefix.Addr().IsLoopback() {
			t.Errorf("the host's networks include %s", n)
		}
	}
}
