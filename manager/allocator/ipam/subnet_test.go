package ipam

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"pgregory.net/rapid"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

func prefixes(list string) (all []netip.Prefix) {
	for p := range strings.FieldsSeq(list) {
		all = append(all, netip.MustParsePrefix(p))
	}
	return all
}

func pools(bits uint32, list string) (all []*clusterpb.AddrPool) {
	for p := range strings.FieldsSeq(list) {
		all = append(all, &clusterpb.AddrPool{Prefix: p, SubnetBits: bits})
	}
	return all
}

// offset returns the nth address after an IPv4 address.
func offset(base netip.Addr, n uint32) netip.Addr {
	b := base.As4()
	binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])+n)
	return netip.AddrFrom4(b)
}

func TestFreeSubnet(t *testing.T) {
	tests := map[string]struct {
		bits                uint32
		pools, taken, avoid string
		want                string
	}{
		"empty pool":                            {16, "10.0.0.0/8", "", "", "10.0.0.0/16"},
		"after taken subnets":                   {16, "10.0.0.0/8", "10.0.0.0/16 10.1.0.0/24", "", "10.2.0.0/16"},
		"unsorted input":                        {16, "10.0.0.0/8", "10.1.0.0/24 10.0.0.0/16", "", "10.2.0.0/16"},
		"gap between taken subnets":             {16, "10.0.0.0/8", "10.0.0.0/16 10.2.0.0/16", "", "10.1.0.0/16"},
		"after a larger subnet":                 {24, "10.0.0.0/8", "10.0.0.0/24 10.0.0.0/12", "", "10.16.0.0/24"},
		"avoids host networks":                  {24, "10.0.0.0/8", "10.0.0.0/24", "10.0.1.7/32", "10.0.2.0/24"},
		"prefixes outside the pool are ignored": {16, "10.0.0.0/8", "192.168.0.0/16", "fd00::/8", "10.0.0.0/16"},
		"falls back to the second pool":         {24, "10.0.0.0/24 10.9.0.0/16", "10.0.0.0/25", "10.9.0.0/24", "10.9.1.0/24"},
		"IPv6":                                  {64, "fd00::/48", "fd00::/64", "", "fd00:0:0:1::/64"},
		"pool at the end of the address space":  {17, "255.255.0.0/16", "255.255.0.0/16", "", "no free subnet in 255.255.0.0/16 (/17 each): 1 used by cluster networks, 0 by host networks: resource exhausted"},
		"pools exhausted": {
			16, "10.0.0.0/15 10.9.0.0/16", "10.0.0.0/16 10.1.3.0/24 10.2.0.0/16", "10.8.0.0/14",
			"no free subnet in 10.0.0.0/15 (/16 each) and 10.9.0.0/16 (/16 each): 2 used by cluster networks, 1 by host networks: resource exhausted",
		},
		"prefix length above 32":      {33, "10.0.0.0/8", "", "", `cannot allocate /33 subnets from "10.0.0.0/8": invalid argument`},
		"subnet larger than the pool": {7, "10.0.0.0/8", "", "", `cannot allocate /7 subnets from "10.0.0.0/8": invalid argument`},
		"invalid pool":                {24, "10.0.0.0", "", "", `cannot allocate /24 subnets from "10.0.0.0": invalid argument`},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			subnet, err := FreeSubnet(pools(tt.bits, tt.pools), prefixes(tt.taken), prefixes(tt.avoid))
			got := subnet.String()
			if err != nil {
				got = err.Error()
			}
			if got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

// Subnets are allocated until the pool is exhausted, and none overlaps an existing one.
func TestFreeSubnetProperty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pool := prefixes("10.1.0.0/20")[0]
		bits := rapid.IntRange(20, 26).Draw(t, "bits")
		var taken []netip.Prefix
		for range rapid.IntRange(0, 20).Draw(t, "taken") {
			addr := offset(pool.Addr(), uint32(rapid.IntRange(0, 4095).Draw(t, "address")))
			taken = append(taken, netip.PrefixFrom(addr, rapid.IntRange(21, 32).Draw(t, "length")))
		}
		free := 0
		for n := range 1 << (bits - 20) {
			if !slices.ContainsFunc(taken, netip.PrefixFrom(offset(pool.Addr(), uint32(n)<<(32-bits)), bits).Overlaps) {
				free++
			}
		}
		for ; ; free-- {
			subnet, err := FreeSubnet(pools(uint32(bits), pool.String()), taken, nil)
			if err != nil {
				if free != 0 || !errdefs.IsResourceExhausted(err) {
					t.Fatalf("%v, with %d free", err, free)
				}
				return
			}
			if slices.ContainsFunc(taken, subnet.Overlaps) || subnet != subnet.Masked() || !pool.Contains(subnet.Addr()) {
				t.Fatalf("subnet %s overlaps %v or is not a valid subnet of the pool", subnet, taken)
			}
			taken = append(taken, subnet)
		}
	})
}

// BenchmarkFreeSubnet measures allocating a subnet after 30,000 are taken.
func BenchmarkFreeSubnet(b *testing.B) {
	var taken []netip.Prefix
	for n := range uint32(30_000) {
		taken = append(taken, netip.PrefixFrom(offset(netip.MustParseAddr("10.128.0.0"), n<<8), 24))
	}
	for b.Loop() {
		if subnet, err := FreeSubnet(pools(24, "10.128.0.0/9"), taken, nil); err != nil || subnet.String() != "10.245.48.0/24" {
			b.Fatal(subnet, err)
		}
	}
}

func TestWideRouteDoesNotHideANarrowOne(t *testing.T) {
	routes := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("10.128.0.1/32")}
	if subnet, err := FreeSubnetBeside(pools(24, "10.128.0.0/9"), nil, nil, routes); err != nil || subnet.String() != "10.128.1.0/24" {
		t.Errorf("FreeSubnetBeside = %s, %v; want 10.128.1.0/24", subnet, err)
	}
}
