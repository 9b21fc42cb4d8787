package pathmtu

import (
	"fmt"
	"maps"
	"net/netip"
	"testing"
	"time"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/tunnel"
	"github.com/muster/muster/integration/needs"
)

func somePaths(n int) (paths []tunnel.Path) {
	for i := range n {
		paths = append(paths, tunnel.Path{Key: tunnel.Key{NodeID: fmt.Sprint(i)}})
	}
	return paths
}

func TestSurveysTakeTurns(t *testing.T) {
	var schedule Schedule
	got := make(map[int]string)
	for second := range 11 {
		for _, p := range schedule.Due(somePaths(6+second/7), time.Unix(int64(second), 0)) {
			got[second] += p.NodeID
		}
	}
	if want := map[int]string{0: "012345", 5: "0123", 7: "6", 10: "4501"}; !maps.Equal(got, want) {
		t.Errorf("surveys by second: %v, want %v", got, want)
	}
}

func TestSurveyUpdatesMTUs(t *testing.T) {
	paths := somePaths(4)
	wide, silent, narrow, gone := paths[0].Key, paths[1].Key, paths[2].Key, paths[3].Key
	before := Limits{wide: {MTU: 1300}, silent: {MTU: 1300}, narrow: {MTU: 1300}, gone: {MTU: 1300}}
	got := before.Update(Limits{wide: {}, narrow: {MTU: 1400}}, paths[:3])
	if want := (Limits{silent: {MTU: 1300}, narrow: {MTU: 1400}}); !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestSearch(t *testing.T) {
	for name, tt := range map[string]struct {
		before Limit
		mtus   []int // of the path, in each expected round
		want   int
	}{
		"wide":               {Limit{}, []int{1450}, 1450},
		"narrow":             {Limit{}, []int{1230, 1230, 1230}, 1230},
		"one byte less":      {Limit{}, []int{1449, 1449, 1449}, 1449},
		"unchanged":          {Limit{1230, 1450}, []int{1230}, 1230},
		"wider":              {Limit{1230, 1450}, []int{1370, 1370, 1370}, 1370},
		"large packets lost": {Limit{}, []int{100, 1450}, 1450},
		"outage starts":      {Limit{}, []int{100, 0}, 0},
	} {
		s := newSearch(1450, tt.before)
		for _, mtu := range tt.mtus {
			var arrived []bool
			for _, size := range s.sizes {
				arrived = append(arrived, size <= mtu)
			}
			s = s.next(arrived)
		}
		if s.largest != tt.want || len(s.sizes) > 0 {
			t.Errorf("%s: %+v, want the result %d", name, s, tt.want)
		}
	}
}

func TestRouteToAddressBehindNATIsIgnored(t *testing.T) {
	needs.NativeCPU(t, "IP_MTU")
	const full = 1 << 17 // more than loopback carries
	for _, noInbound := range []bool{false, true} {
		p := tunnel.Path{Key: tunnel.Key{Underlay: netip.MustParseAddr("127.0.0.1")}, Node: &desired.Node{NoInbound: noInbound}, Port: 9}
		if got := reportedMTU(p, full); (got == full) != noInbound {
			t.Errorf("NoInbound %t: MTU %d of %d", noInbound, got, full)
		}
	}
}
