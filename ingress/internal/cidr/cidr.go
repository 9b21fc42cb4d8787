// Package cidr has the operations on IP addresses and prefixes that net/netip does not provide.
package cidr

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
)

// Host returns the prefix that contains only the address.
func Host(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// DefaultRoute returns the default route of an address's family.
func DefaultRoute(a netip.Addr) netip.Prefix {
	if a.Is4() {
		return netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	}
	return netip.PrefixFrom(netip.IPv6Unspecified(), 0)
}

// OfFamily returns the valid addresses of one family, unmapped.
func OfFamily(addrs []netip.Addr, v6 bool) []netip.Addr {
	var list []netip.Addr
	for i, a := range addrs {
		if a = a.Unmap(); a.IsValid() && a.Is6() == v6 {
			list = append(slices.Grow(list, len(addrs)-i), a)
		}
	}
	return list
}

// Outermost returns the prefixes, all of one family, that are not contained in others.
func Outermost(list []netip.Prefix) (disjoint []netip.Prefix) {
	// After sorting, each outermost prefix is directly followed by all the prefixes that it contains.
	slices.SortFunc(list, func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) })
	for _, p := range list {
		if len(disjoint) == 0 || !disjoint[len(disjoint)-1].Overlaps(p) {
			disjoint = append(disjoint, p)
		}
	}
	return disjoint
}

// Merge returns the fewest prefixes that cover exactly the same addresses. The list must be in the form that Outermost
// returns.
func Merge(list []netip.Prefix) (merged []netip.Prefix) {
	parent := func(p netip.Prefix) netip.Prefix { return netip.PrefixFrom(p.Addr(), p.Bits()-1).Masked() }
	for _, p := range list {
		for len(merged) > 0 && parent(merged[len(merged)-1]) == parent(p) {
			merged, p = merged[:len(merged)-1], parent(p)
		}
		merged = append(merged, p)
	}
	return merged
}

// Contains reports whether an address is in one of the prefixes, which must be in the form that
// Outermost returns.
func Contains(subnets []netip.Prefix, a netip.Addr) bool {
	i, found := slices.BinarySearchFunc(subnets, a, func(p netip.Prefix, a netip.Addr) int { return p.Addr().Compare(a) })
	return found || i > 0 && subnets[i-1].Contains(a)
}

// FromIPNet converts a network to a prefix, and keeps its host bits.
func FromIPNet(n *net.IPNet) netip.Prefix {
	a, _ := netip.AddrFromSlice(n.IP)
	ones, _ := n.Mask.Size()
	return netip.PrefixFrom(a.Unmap(), ones)
}

// IPNet converts a prefix to a network.
func IPNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
