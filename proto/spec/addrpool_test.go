package spec

import (
	"fmt"
	"strings"
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func TestAddrPools(t *testing.T) {
	show := func(pools ...*clusterpb.AddrPool) string {
		v4, v6 := AddrPools(&clusterpb.Cluster{Id: "c1", AddrPools: pools})
		text := ""
		for _, p := range append(v4, v6...) {
			text += fmt.Sprintf("%s by /%d, ", p.GetPrefix(), p.GetSubnetBits())
		}
		return text
	}
	own := show()[len("10.128.0.0/9 by /24, "):]
	if want := "fdd0:f631:ca1d::/48 by /64, "; own != want {
		t.Errorf("IPv6 from %s, want %s: a prefix does not change with the version", own, want)
	}
	tests := map[string]struct {
		pools []*clusterpb.AddrPool
		want  string
	}{
		"none":      {nil, "10.128.0.0/9 by /24, " + own},
		"one":       {[]*clusterpb.AddrPool{{Prefix: "10.9.0.0/16", SubnetBits: 26}}, "10.9.0.0/16 by /26, " + own},
		"IPv6 pool": {[]*clusterpb.AddrPool{{Prefix: "fd00::/48", SubnetBits: 64}}, "10.128.0.0/9 by /24, fd00::/48 by /64, "},
		"in order":  {[]*clusterpb.AddrPool{{Prefix: "10.9.0.0/16", SubnetBits: 24}, {Prefix: "10.8.0.0/16", SubnetBits: 24}}, "10.9.0.0/16 by /24, 10.8.0.0/16 by /24, " + own},
	}
	for name, tt := range tests {
		if got := show(tt.pools...); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

func TestNewAddrPools(t *testing.T) {
	tests := map[string]struct {
		prefixes string
		bits     uint32
		want     string
	}{
		"none":                          {"", 0, "10.128.0.0/9 by /24"},
		"custom subnet size":            {"", 20, "10.128.0.0/9 by /20"},
		"several":                       {"10.9.0.0/16 10.8.0.0/24", 0, "10.9.0.0/16 by /24, 10.8.0.0/24 by /24"},
		"IPv6 ignores the subnet size":  {"fd00::/48 10.9.0.0/16 fd01::/64", 26, "fd00::/48 by /64, 10.9.0.0/16 by /26, fd01::/64 by /64"},
		"IPv6 only":                     {"fd00::/48", 26, "fd00::/48 by /64, 10.128.0.0/9 by /26"},
		"host bits":                     {"10.0.0.1/8", 0, `address pool "10.0.0.1/8": use a prefix such as 10.128.0.0/9, with no host bits set`},
		"address without prefix length": {"10.0.0.0", 0, `address pool "10.0.0.0": use a prefix such as 10.128.0.0/9, with no host bits set`},
		"overlap":                       {"10.9.0.0/16 10.0.0.0/8", 0, "address pools 10.9.0.0/16 and 10.0.0.0/8 overlap"},
		"subnets too large":             {"10.9.0.0/16", 15, "address pool 10.9.0.0/16 is too small for /15 subnets: use --default-addr-pool-mask-length 16 to 29, or a larger pool"},
		"subnets too small":             {"10.9.0.0/16", 30, "address pool 10.9.0.0/16 is too small for /30 subnets: use --default-addr-pool-mask-length 16 to 29, or a larger pool"},
		"too small":                     {"10.9.0.0/30", 30, "address pool 10.9.0.0/30 is too small: use a /29 or larger"},
		"too small, IPv6":               {"fd00::/65", 0, "address pool fd00::/65 is too small for IPv6 subnets, which are /64: use a larger pool"},
		"loopback range":                {"127.0.0.0/16", 0, "address pool 127.0.0.0/16 overlaps 127.0.0.0/8, which is for loopback"},
		"entire address space":          {"0.0.0.0/0", 0, "address pool 0.0.0.0/0 overlaps 0.0.0.0/8, which is the unspecified network"},
		"IPv4 written as IPv6":          {"::ffff:10.0.0.0/104", 0, "address pool ::ffff:10.0.0.0/104 overlaps ::/8, which is reserved"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			pools, err := NewAddrPools(strings.Fields(tt.prefixes), tt.bits)
			var texts []string
			for _, p := range pools {
				texts = append(texts, fmt.Sprintf("%s by /%d", p.GetPrefix(), p.GetSubnetBits()))
			}
			got := strings.Join(texts, ", ")
			if err != nil {
				got = err.Error()
			}
			if got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}
