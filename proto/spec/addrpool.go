package spec

import (
	"crypto/sha256"
	"net/netip"
	"slices"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// DefaultAddrPool is the pool from which subnets are allocated. It avoids the lower half of
// 10.0.0.0/8, which most host networks use.
const DefaultAddrPool = "10.128.0.0/9"

// Prefix lengths of subnets allocated from pools. An IPv4 subnet has room for 253 tasks and services by default,
// and the smallest allowed subnet has room for 5. IPv6 subnets always have the standard length.
const (
	DefaultSubnetBits = 24
	MaxSubnetBits     = 29
	SubnetBits6       = 64
)

// NewAddrPools returns the address pools for a new cluster. The "bits" argument is the prefix length of each IPv4
// subnet, or 0 for [DefaultSubnetBits]. The result always includes an IPv4 pool. It returns an error unless all
// prefixes are usable.
func NewAddrPools(prefixes []string, bits uint32) (pools []*clusterpb.AddrPool, err error) {
	if bits == 0 {
		bits = DefaultSubnetBits
	}
	var seen []netip.Prefix
	for _, s := range prefixes {
		p, err := netip.ParsePrefix(s)
		if err != nil || p.Masked().String() != s {
			return nil, invalid("address pool %s: use a prefix such as %s, with no host bits set", text.Quote(s), DefaultAddrPool)
		}
		if i := slices.IndexFunc(seen, p.Overlaps); i >= 0 {
			return nil, invalid("address pools %s and %s overlap", seen[i], p)
		}
		seen = append(seen, p)
	}
	if !slices.ContainsFunc(seen, func(p netip.Prefix) bool { return p.Addr().Is4() }) {
		seen = append(seen, netip.MustParsePrefix(DefaultAddrPool))
	}
	for _, p := range seen {
		pool, err := newAddrPool(p, bits)
		if err != nil {
			return nil, err
		}
		pools = append(pools, pool)
	}
	return pools, nil
}

func newAddrPool(p netip.Prefix, bits uint32) (*clusterpb.AddrPool, error) {
	if err := checkUsable("address pool", p); err != nil {
		return nil, err
	}
	switch {
	case p.Addr().Is6() && p.Bits() > SubnetBits6:
		return nil, invalid("address pool %s is too small for IPv6 subnets, which are /%d: use a larger pool", p, SubnetBits6)
	case p.Addr().Is6():
		bits = SubnetBits6
	case p.Bits() > MaxSubnetBits:
		return nil, invalid("address pool %s is too small: use a /%d or larger", p, MaxSubnetBits)
	case bits < uint32(p.Bits()) || bits > MaxSubnetBits:
		return nil, invalid("address pool %s is too small for /%d subnets: use --default-addr-pool-mask-length %d to %d, or a larger pool",
			p, bits, p.Bits(), MaxSubnetBits)
	}
	return &clusterpb.AddrPool{Prefix: p.String(), SubnetBits: bits}, nil
}

// AddrPools returns, in order, the pools from which the cluster's subnets are allocated: the pools configured
// at bootstrap, or else the default pool of each address family. The IPv6 default is a unique local prefix of
// the cluster (RFC 4193).
func AddrPools(c *clusterpb.Cluster) (v4, v6 []*clusterpb.AddrPool) {
	for _, p := range c.GetAddrPools() {
		if prefix, err := netip.ParsePrefix(p.GetPrefix()); err == nil && prefix.Addr().Is6() {
			v6 = append(v6, p)
		} else {
			v4 = append(v4, p)
		}
	}
	if len(v4) == 0 {
		v4 = []*clusterpb.AddrPool{{Prefix: DefaultAddrPool, SubnetBits: DefaultSubnetBits}}
	}
	if len(v6) == 0 {
		v6 = []*clusterpb.AddrPool{{Prefix: uniqueLocal(c.GetId()).String(), SubnetBits: SubnetBits6}}
	}
	return v4, v6
}

func uniqueLocal(clusterID string) netip.Prefix {
	sum := sha256.Sum256([]byte(clusterID))
	addr := [16]byte{0: 0xfd}
	copy(addr[1:6], sum[:]) // the 40 bits of the global id
	return netip.PrefixFrom(netip.AddrFrom16(addr), 48)
}
