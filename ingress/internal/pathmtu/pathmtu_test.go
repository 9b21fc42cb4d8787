package pathmtu

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/desired/desiredtest"
)

func TestSurveysBackOff(t *testing.T) {
	var schedule Schedule
	var got []int
	for second := range 1200 {
		if len(schedule.Due(desiredtest.Example().Nodes, time.Unix(int64(second), 0))) > 0 {
			got = append(got, second)
		}
	}
	if want := []int{0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 812, 1112}; !slices.Equal(got, want) {
		t.Errorf("path MTU probes were due after %v s, want %v", got, want)
	}
}

func TestSurveyUpdatesMTUs(t *testing.T) {
	var nodes []desired.Node
	before := map[netip.Addr]int{addr("192.0.2.99"): 1300} // of a node that is gone
	for i := range 5 {
		nodes = append(nodes, desired.Node{Underlay: addr(fmt.Sprint("192.0.2.", i))})
		before[nodes[i].Underlay] = 1300
	}
	found := Result{Wide: nodes[:1], Silent: nodes[1:2], Narrow: nodes[2:4], MTUs: []int{1400, 0}}
	if got, want := fmt.Sprint(found.Update(before, nodes)), "map[192.0.2.1:1300 192.0.2.2:1400 192.0.2.3:1300 192.0.2.4:1300]"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestUnusedAddr(t *testing.T) {
	for subnet, want := range map[string]string{"10.88.0.0/16": "10.88.255.255", "10.0.0.128/30": "10.0.0.131", "10.1.2.3/32": "10.1.2.3"} {
		if got, ok := unusedAddr(&desired.Want{Networks: desiredtest.Networks(subnet, "fd88::/64")}); !ok || got.String() != want {
			t.Errorf("unusedAddr(%s) = %s, want %s", subnet, got, want)
		}
	}
	if got, ok := unusedAddr(&desired.Want{}); ok {
		t.Errorf("unusedAddr without a network = %s, want none", got)
	}
}

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }
