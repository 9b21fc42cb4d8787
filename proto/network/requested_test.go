package network

import (
	"net/netip"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestUnfit(t *testing.T) {
	n := &clusterpb.Network{
		Spec: &clusterpb.NetworkSpec{Name: "back", Subnets: []*clusterpb.SubnetSpec{
			{Subnet: "10.1.0.0/24", Range: "10.1.0.128/25", Reserved: map[string]string{"10.1.0.9": "printer"}},
		}},
		Subnets: []string{"10.1.0.0/24", "fd00::/64"},
	}
	for addr, want := range map[string]string{
		"10.1.0.10": "", "10.1.0.1": "", "10.1.0.200": "", "fd00::ffff:ffff": "",
		"10.1.0.9":   "is kept free in network back for printer",
		"10.1.0.0":   "stands for all of 10.1.0.0/24, the subnet of network back",
		"10.1.0.255": "stands for all of 10.1.0.0/24, the subnet of network back",
		"fd00::":     "stands for all of fd00::/64, the subnet of network back",
		"10.2.0.1":   "is not in network back, which has 10.1.0.0/24 and fd00::/64",
	} {
		if got := Unfit(n, netip.MustParseAddr(addr)); got != want {
			t.Errorf("%s %q, want %q", addr, got, want)
		}
	}
}
