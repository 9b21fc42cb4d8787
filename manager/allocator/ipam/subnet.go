package ipam

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/cidr"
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
		if subnet := cidr.FirstFree(pool, bits, used); subnet.IsValid() {
			return subnet, nil
		}
		all = append(all, pool)
	}
	return netip.Prefix{}, fmt.Errorf("no free subnet in %s: %d used by cluster networks, %d by host networks: %w",
		describe(pools), countWithin(all, taken), countWithin(all, avoid), errdefs.ErrResourceExhausted)
}

// FreeSubnetBeside is like [FreeSubnet], and also avoids the destinations of the hosts' routes. If that leaves no
// subnet, it ignores the routes that are wider than a subnet, because such a route may be much wider than the network
// behind it. It never ignores a narrower route, because a node rejects a subnet that contains one.
func FreeSubnetBeside(pools []*clusterpb.AddrPool, taken, avoid, routes []netip.Prefix) (netip.Prefix, error) {
	subnet, err := FreeSubnet(pools, taken, slices.Concat(avoid, routes))
	if !errdefs.IsResourceExhausted(err) {
		return subnet, err
	}
	for i, pool := range pools {
		narrow := slices.DeleteFunc(slices.Clone(routes), func(p netip.Prefix) bool { return p.Bits() < int(pool.GetSubnetBits()) })
		if subnet, err := FreeSubnet(pools[i:i+1], taken, slices.Concat(avoid, narrow)); err == nil {
			return subnet, nil
		}
	}
	return subnet, err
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
