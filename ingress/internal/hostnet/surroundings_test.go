package hostnet

import (
	"net/netip"
	"slices"
	"testing"
)

func TestManyRoutesAreMerged(t *testing.T) {
	var s Surroundings
	for i := range 1000 {
		s.Networks = append(s.Networks, Network{Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 128, byte(i / 4), byte(i % 4 * 64)}), 26)})
	}
	routes := s.Routes()
	if len(routes) > maxRoutes || routes[0].Bits() < 16 {
		t.Errorf("%d routes, starting with %s; want at most %d within a /16", len(routes), routes[0], maxRoutes)
	}
	for _, n := range s.Networks {
		if !slices.ContainsFunc(routes, n.Prefix.Overlaps) {
			t.Fatalf("%s is missing", n.Prefix)
		}
	}
}
