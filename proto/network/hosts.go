package network

import (
	"encoding/binary"
	"fmt"
	"iter"
	"math/bits"
	"net/netip"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// maxHostBits is the maximum size of a host number. 24 bits allow 16 million addresses. In a larger
// range, only that many addresses are used.
const maxHostBits = 24

// FirstHost is the lowest host number. 0 is the network address, and 1 is left free for a user's
// gateway.
const FirstHost = 2

// Hosts are the addresses that can be allocated to a network's tasks and services. Each address has a host
// number, which is its offset from the start of its subnet's allocation range. An IPv4 and an IPv6 address that
// are allocated together have the same number.
type Hosts struct {
	// Ranges are the prefixes from which addresses are allocated, IPv4 then IPv6.
	Ranges []netip.Prefix
	// Last is the highest host number. It is below FirstHost if there are no hosts.
	Last uint32
	// Reserved are the numbers that are never allocated, sorted.
	Reserved []uint32
}

// HostsOf returns the hosts of a network. An invalid subnet has no hosts.
func HostsOf(n *clusterpb.Network) Hosts {
	var h Hosts
	var reserved []netip.Addr
	for _, text := range n.GetSubnets() {
		subnet, err := netip.ParsePrefix(text)
		if err != nil {
			continue
		}
		for _, s := range n.GetSpec().GetSubnets() {
			if s.GetSubnet() != text {
				continue
			}
			if part, err := netip.ParsePrefix(s.GetRange()); err == nil {
				subnet = part
			}
			for addr := range s.GetReserved() {
				if a, err := netip.ParseAddr(addr); err == nil {
					reserved = append(reserved, a)
				}
			}
		}
		h.Ranges = append(h.Ranges, subnet)
	}
	h.Last = lastHost(h.Ranges)
	for _, a := range reserved {
		if n, ok := h.Number(a); ok {
			h.Reserved = append(h.Reserved, n)
		}
	}
	slices.Sort(h.Reserved)
	h.Reserved = slices.Compact(h.Reserved)
	return h
}

// lastHost returns the highest host number that fits in all the ranges.
func lastHost(ranges []netip.Prefix) uint32 {
	if len(ranges) == 0 {
		return 0
	}
	size := maxHostBits
	for _, r := range ranges {
		size = min(size, r.Addr().BitLen()-r.Bits())
	}
	last := uint32(1)<<size - 1
	for _, r := range ranges {
		if r.Addr().Is4() && 32-r.Bits() == size && last > 0 {
			return last - 1 // the highest is the broadcast address
		}
	}
	return last
}

// Len returns the number of hosts that can be allocated.
func (h Hosts) Len() int { return max(0, int(h.Last)-FirstHost+1-len(h.Reserved)) }

// Full returns the error message for a network that has no free address.
func (h Hosts) Full(name string) string {
	ranges := make([]string, len(h.Ranges))
	for i, r := range h.Ranges {
		ranges[i] = r.String()
	}
	return fmt.Sprintf("network %s has no address left: all %d of %s are in use; "+
		"recreate it with a larger subnet (--subnet, or networks.default.ipam.config for a stack's default network)",
		name, h.Len(), strings.Join(ranges, " and "))
}

// Number returns the number of an address. ok is false if it is not a host address.
func (h Hosts) Number(a netip.Addr) (n uint32, ok bool) {
	for _, r := range h.Ranges {
		if !r.Contains(a) {
			continue
		}
		from, to := r.Masked().Addr().As16(), a.As16()
		high, borrow := bits.Sub64(binary.BigEndian.Uint64(to[8:]), binary.BigEndian.Uint64(from[8:]), 0)
		far := binary.BigEndian.Uint64(to[:8])-binary.BigEndian.Uint64(from[:8])-borrow != 0
		return uint32(high), !far && high >= FirstHost && high <= uint64(h.Last)
	}
	return 0, false
}

// At returns the addresses of host number n, IPv4 then IPv6. It returns nil if n is reserved.
func (h Hosts) At(n uint32) []netip.Addr {
	if _, reserved := slices.BinarySearch(h.Reserved, n); reserved {
		return nil
	}
	addrs := make([]netip.Addr, 0, len(h.Ranges))
	for _, r := range h.Ranges {
		base := r.Masked().Addr()
		b := base.As16()
		// The host bits of base are zero, so the addition cannot carry.
		binary.BigEndian.PutUint32(b[12:], binary.BigEndian.Uint32(b[12:])+n)
		a := netip.AddrFrom16(b)
		if base.Is4() {
			a = a.Unmap()
		}
		addrs = append(addrs, a)
	}
	return addrs
}

// Below yields the addresses of every unreserved host in descending order. It starts just below host
// number n and wraps around from the first host to the last. If n is 0, it starts with the last host.
func (h Hosts) Below(n uint32) iter.Seq[[]netip.Addr] {
	return func(yield func([]netip.Addr) bool) {
		if h.Last < FirstHost {
			return
		}
		count := h.Last - FirstHost + 1
		if n <= FirstHost || n > h.Last {
			n = h.Last + 1
		}
		for range count {
			if n--; n < FirstHost {
				n = h.Last
			}
			if addrs := h.At(n); addrs != nil && !yield(addrs) {
				return
			}
		}
	}
}
