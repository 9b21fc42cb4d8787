package ruleset

import (
	"net/netip"
	"testing"
)

// TestStickySlots checks that slots are spread over the endpoints, and that a removal moves only the removed
// endpoint's slots.
func TestStickySlots(t *testing.T) {
	var endpoints []netip.AddrPort
	for i := range byte(4) {
		endpoints = append(endpoints, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, 2 + i}), 80))
	}
	before, after := stickySlots(endpoints), stickySlots(endpoints[1:])
	share := make(map[netip.AddrPort]int)
	for slot, e := range before {
		share[e]++
		if e != endpoints[0] && after[slot] != e {
			t.Errorf("slot %d moved from %s to %s", slot, e, after[slot])
		}
	}
	for _, e := range endpoints {
		if n := share[e]; n < stickyBuckets/6 || n > stickyBuckets/3 {
			t.Errorf("%s has %d of %d slots, want about a quarter", e, n, stickyBuckets)
		}
	}
}
