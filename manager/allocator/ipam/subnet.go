package ipam

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// FreeSubnet tries the pools in order and returns the lowest subnet that does not overlap any prefix in
// taken or avoid. taken lists the subnets of the cluster's networks, and avoid lists the host networks of the cluster's
// nodes.
//
// It returns errdefs.ErrInvalidArgument if a pool cannot hold a subnet of its configured length. It
// returns errdefs.ErrResourceExhausted if no subnet is free; that error names the pools and counts
// the conflicting prefixes.
func FreeSubnet(pools []*clusterpb.AddrPool, taken, avoid []netip.Prefix) (netip.Prefix, error) {
	used := slices.Concat(taken, avoid)
	var all []netip.Prefix
	for _, p := range pools {
		pool, err := netip.ParsePrefix(p.GetPrefix())
		bits := int(p.GetSubnetBits())
		if err != nil || bits < pool.Bits() || bits > pool.Addr().BitLen() {
			return netip.Prefix{}, fmt.Errorf("cannot allocate /%d subnets from %q: %w", bits, p.GetPrefix(), errdefs.ErrInvalidArgument)
		}
		pool = pool.Masked()
		if subnet := lowestFreeSubnet(pool, bits, overlapping(pool, used)); subnet.IsValid() {
			return subnet, nil
		}
		all = append(all, pool)
	}
	return netip.Prefix{}, fmt.Errorf("no free subnet in %s: %d used by cluster networks, %d by host networks: %w",
		describe(pools), countWithin(all, taken), countWithin(all, avoid), errdefs.ErrResourceExhausted)
}

// ingressBits is the prefix length of the ingress network, enough for 65,533 tasks.
const ingressBits = 16

// ForIngress returns the IPv4 pools, with each pool's subnet size changed to the size for the ingress network. Every
// task is attached to the ingress network, so its subnet is larger than the subnets of other networks. The subnet
// takes at most half of the pool, unless the configured subnet size is already larger.
func ForIngress(pools []*clusterpb.AddrPool) (sized []*clusterpb.AddrPool) {
	for _, p := range pools {
		bits := uint32(ingressBits)
		if prefix, err := netip.ParsePrefix(p.GetPrefix()); err == nil {
			bits = max(bits, uint32(prefix.Bits())+1)
		}
		sized = append(sized, &clusterpb.AddrPool{Prefix: p.GetPrefix(), SubnetBits: min(bits, p.GetSubnetBits())})
	}
	return sized
}

// lowestFreeSubnet returns the lowest subnet of pool that does not overlap any prefix in used, or the
// zero Prefix. The prefixes are sorted by first address, so one pass is enough.
func lowestFreeSubnet(pool netip.Prefix, bits int, used []netip.Prefix) netip.Prefix {
	candidate := netip.PrefixFrom(pool.Addr(), bits)
	for _, u := range used {
		if !u.Overlaps(candidate) {
			if candidate.Addr().Less(u.Addr()) {
				break // all remaining prefixes are higher too
			}
			continue
		}
		// Continue after the candidate or after the used prefix, whichever ends later.
		behind := candidate
		if u.Bits() < candidate.Bits() {
			behind = u
		}
		next := lastAddr(behind).Next()
		if !next.IsValid() || !pool.Contains(next) {
			return netip.Prefix{}
		}
		candidate = netip.PrefixFrom(next, bits)
	}
	return candidate
}

// overlapping returns the prefixes that overlap pool, sorted by first address.
func overlapping(pool netip.Prefix, list []netip.Prefix) (in []netip.Prefix) {
	for _, p := range list {
		if p.Overlaps(pool) {
			in = append(in, p.Masked())
		}
	}
	slices.SortFunc(in, func(a, b netip.Prefix) int { return a.Addr().Compare(b.Addr()) })
	return in
}

// countWithin returns how many prefixes in list overlap one of the pools.
func countWithin(pools, list []netip.Prefix) (n int) {
	for _, p := range list {
		if slices.ContainsFunc(pools, p.Overlaps) {
			n++
		}
	}
	return n
}

func describe(pools []*clusterpb.AddrPool) string {
	texts := make([]string, len(pools))
	for i, p := range pools {
		texts[i] = fmt.Sprintf("%s (/%d each)", p.GetPrefix(), p.GetSubnetBits())
	}
	return strings.Join(texts, " and ")
}

// lastAddr returns the highest address of p.
func lastAddr(p netip.Prefix) netip.Addr {
	b := p.Masked().Addr().AsSlice()
	for i := p.Bits(); i < len(b)*8; i++ {
		b[i/8] |= 0x80 >> (i % 8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}
