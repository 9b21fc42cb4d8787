package plan

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/desired/desiredtest"
	"github.com/muster/muster/ingress/wireguard"
)

// TestEncryption checks that WireGuard is configured only if something is encrypted. Its peers are the nodes that have
// a key. A full-size encrypted frame fits the underlying device.
func TestEncryption(t *testing.T) {
	v6 := desiredtest.EncryptedExample(false)
	v6.Self.Underlay, v6.Nodes[0].Underlay = addr("fd77::101"), addr("fd77::102")
	tests := map[string]struct {
		w        *desired.Want
		overlays []int // MTU of each
		mtu      int   // of WireGuard; 0 for none
	}{
		"nothing":                              {desiredtest.Example(), []int{1450}, 0},
		"one encrypted network":                {desiredtest.EncryptedExample(false), []int{1450, 1390}, 1440},
		"one encrypted network, IPv6 underlay": {v6, []int{1430, 1370}, 1420},
		"all":                                  {desiredtest.EncryptedExample(true), []int{1390}, 1440},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var mtus []int
			for _, o := range overlays(tt.w, exampleFacts()) {
				mtus = append(mtus, o.mtu)
			}
			if d := cmp.Diff(tt.overlays, mtus); d != "" {
				t.Errorf("MTUs of the overlays (-want +got):\n%s", d)
			}
			var want *wireguard.Want
			if tt.mtu != 0 {
				peers := make(map[wireguard.Key]wireguard.Peer)
				for _, n := range tt.w.Nodes[:1] { // the other has no key
					peers[n.Key] = wireguard.Peer{Endpoint: netip.AddrPortFrom(n.Underlay, 7947), Addr: addr("240.109.0.2")}
				}
				want = &wireguard.Want{Addr: netip.MustParsePrefix("240.109.0.1/17"), MTU: tt.mtu, Port: 7947, Peers: peers}
			}
			if d := cmp.Diff(want, WireGuard(tt.w, exampleFacts()), cmpopts.EquateComparable(netip.MustParsePrefix("::/0"), addr("::"), netip.AddrPortFrom(addr("::"), 0))); d != "" {
				t.Errorf("WireGuard (-want +got):\n%s", d)
			}
		})
	}
}
