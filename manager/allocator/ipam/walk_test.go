package ipam

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
)

func TestWalk(t *testing.T) {
	part := &clusterpb.SubnetSpec{Subnet: "10.1.0.0/24", Range: "10.1.0.64/29", Reserved: map[string]string{"10.1.0.67": "router"}}
	tests := map[string]struct {
		subnets, used, last string
		want                string
	}{
		"starts at the lowest host":             {"10.0.0.0/29", "", "", "10.0.0.2, 10.0.0.3, 10.0.0.4, 10.0.0.5, 10.0.0.6, none"},
		"skips used addresses":                  {"10.0.0.0/29", "10.0.0.2 10.0.0.4", "", "10.0.0.3, 10.0.0.5, 10.0.0.6, none"},
		"continues after last and wraps around": {"10.0.0.0/29", "10.0.0.6", "10.0.0.4", "10.0.0.5, 10.0.0.2, 10.0.0.3, 10.0.0.4, none"},
		"free in both families":                 {"10.0.0.0/29 fd00::/64", "10.0.0.2 fd00::3 10.0.0.5", "", "10.0.0.4 fd00::4, 10.0.0.6 fd00::6, none"},
		"stays in the IP range":                 {"10.1.0.0/24", "10.1.0.66", "10.1.0.200", "10.1.0.68, 10.1.0.69, 10.1.0.70, none"},
		"all used":                              {"10.0.0.0/30", "10.0.0.2", "10.0.0.2", "none"},
		"subnet without hosts":                  {"10.0.0.0/31", "", "", "none"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			n := &clusterpb.Network{Subnets: strings.Fields(tt.subnets), Spec: &clusterpb.NetworkSpec{Subnets: []*clusterpb.SubnetSpec{part}}}
			last, _ := netip.ParseAddr(tt.last)
			w := NewWalk(network.HostsOf(n), last, func(a netip.Addr) bool { return slices.Contains(strings.Fields(tt.used), a.String()) })
			var got []string
			for w.Next() != nil {
				next := w.Next()
				if addrs := w.Take(); !slices.Equal(addrs, next) {
					t.Errorf("Take() = %v, want %v", addrs, next)
				}
				got = append(got, strings.Trim(fmt.Sprint(next), "[]"))
			}
			if w.Take() != nil {
				t.Error("Take() returned an address, want nil")
			}
			if got := strings.Join(append(got, "none"), ", "); got != tt.want {
				t.Errorf("gave %s, want %s", got, tt.want)
			}
		})
	}
}
