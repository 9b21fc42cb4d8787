package ingress

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/ingress/internal/desired"
)

// TestPathMTUDiscovery makes the path MTU to one of two other nodes smaller than the device MTU. Tasks
// must send smaller packets to that node only.
func TestPathMTUDiscovery(t *testing.T) {
	for name, tt := range map[string]struct {
		v6     bool
		narrow func(l *lab)
		mtu    int
	}{
		// A veth accepts 4 bytes more than its MTU, for a VLAN tag.
		"large packets are dropped silently": {false, func(l *lab) { l.ip(l.nodes[1].netns, "link set e0 mtu 1396") }, 1350},
		"router rejects large packets": {true, func(l *lab) {
			l.in(l.client, "sysctl", "-qw", "net.ipv6.conf.all.forwarding=1")
			l.ip(l.client, "addr add fe80::2/64 dev e0 nodad") // source address for the router's neighbor discovery
			l.ip(l.client, "route add %s dev e0 mtu lock 1400", l.nodes[1].Underlay)
			l.ip(l.nodes[0].netns, "route add %s via %s", l.nodes[1].Underlay, l.addr6(1))
		}, 1330},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 3, tt.v6)
			l.apply()
			from, far, near := l.task(0, "from", "front"), l.task(1, "far", "front"), l.task(2, "near", "front")
			l.apply()
			tt.narrow(l)
			n, lowered := l.nodes[0], fmt.Sprint("mtu ", tt.mtu)
			runPlane(t, n.plane)
			for !strings.Contains(l.ip(n.netns, "route show %s", in(far, "front")[0]), lowered) || len(l.diff(0)) > 0 {
				select {
				case <-n.applied:
				case <-time.After(time.Minute):
					t.Fatalf("no route has %s, or kernel state drifted: %q\n%s", lowered, l.diff(0), l.ip(n.netns, "route"))
				}
			}
			for _, to := range slices.Concat(in(far, "front"), in(near, "front")) {
				c, err := l.dial(l.netnsOf(from), "tcp", netip.AddrPortFrom(to, 80).String())
				if err == nil {
					_, err = c.Write(make([]byte, 8000))
				}
				if err == nil {
					_, err = l.request(c)
				}
				if err != nil {
					t.Fatalf("8,000 bytes to %s: %v", to, err)
				}
				route := l.in(l.netnsOf(from), "ip", "route", "get", to.String())
				if strings.Contains(route, lowered) != slices.Contains(desired.TaskAddrs(far), to) {
					t.Errorf("the task's route is %q", route)
				}
			}
		})
	}
}
