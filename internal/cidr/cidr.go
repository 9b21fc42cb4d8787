// Package cidr does arithmetic on IP prefixes.
package cidr

import (
	"net/netip"
	"slices"
)

// FirstFree returns the lowest subnet of pool that does not overlap any prefix in used, or the
// zero Prefix. pool must be masked, and bits is the prefix length of the subnet.
func FirstFree(pool netip.Prefix, bits int, used []netip.Prefix) netip.Prefix {
	candidate := netip.PrefixFrom(pool.Addr(), bits)
	for _, u := range overlapping(pool, used) {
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
		next := Last(behind).Next()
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

// Last returns the highest address of p.
func Last(p netip.Prefix) netip.Addr {
	b := p.Masked().Addr().AsSlice()
	for i := p.Bits(); i < len(b)*8; i++ {
		b[i/8] |= 0x80 >> (i % 8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}

// IsPublic reports whether an address is a unicast address outside the ranges of private networks and VPNs.
func IsPublic(a netip.Addr) bool {
	shared := netip.MustParsePrefix("100.64.0.0/10") // RFC 6598
	return a.IsGlobalUnicast() && !a.IsPrivate() && !shared.Contains(a)
}

// ParseAll returns the texts that are valid prefixes.
func ParseAll(texts []string) (list []netip.Prefix) {
	for _, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil {
			list = append(list, p)
		}
	}
	return list
}
