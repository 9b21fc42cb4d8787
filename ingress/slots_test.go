package ingress

import (
	"maps"
	"strings"
	"testing"
)

// TestEndpointsKeepTheirSlots removes the endpoint in the first slot. The last endpoint takes that slot, and neither a
// resync nor a new process undoes that.
func TestEndpointsKeepTheirSlots(t *testing.T) {
	l := newLab(t, 2, false)
	l.apply()
	a, b, c, d := l.task(1, "a"), l.task(1, "b"), l.task(1, "c"), l.task(1, "d")
	l.publish(8001, a, b, c, d)
	l.apply()
	l.ports = nil
	l.publish(8001, b, c, d)
	l.apply()
	n := l.nodes[0]
	slots := func() string { return l.in(n.netns, "nft", "list", "map", "ip", "muster", "endpoints") }
	before := slots()
	if want := "8001 . 0x00000000 : " + endpoint(d).Addr4.Addr().String() + " "; !strings.Contains(before, want) {
		t.Errorf("the map has no element %q:\n%s", want, before)
	}
	served := make(map[string]int)
	for range 6 {
		served[l.get(l.client, "tcp4", "10.77.0.101:8001")[:1]]++
	}
	if want := map[string]int{"b": 2, "c": 2, "d": 2}; !maps.Equal(served, want) {
		t.Errorf("connections by task: %v, want %v", served, want)
	}
	l.applyNode(0, true)
	again := New(Config{Netns: n.netns, TaskDir: l.dir})
	again.Set(l.want(0))
	if err := again.apply(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	if after := slots(); after != before || n.plane.Repairs() > 0 {
		t.Errorf("%d repairs, and the map changed from\n%s\nto\n%s", n.plane.Repairs(), before, after)
	}
}
