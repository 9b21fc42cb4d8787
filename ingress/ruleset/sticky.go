package ruleset

import (
	"cmp"
	"hash/fnv"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
)

// stickyBuckets is the number of slots of a sticky port. Each slot maps to an endpoint. The number of slots does not
// depend on the number of endpoints, so a client always hashes to the same slot.
const stickyBuckets = 256

// PutStickyPort is like [Table.PutLimitedPort], but the client's address selects the endpoint. All nodes select the
// same endpoint.
func PutStickyPort(t *Table, proto byte, published uint16, endpoints []netip.AddrPort, at netip.Prefix, clients []netip.Prefix) {
	if len(endpoints) == 0 {
		t.PutLimitedPort(proto, published, nil, at, clients)
		return
	}
	const chain = "l_sticky"
	if f := familyOf(t.Family); t.Chains[chain] == nil {
		t.Chains[chain] = &Chain{Rules: append(limit(f), translate(f, Endpoints, append(port(), f.hashClient(2, limitedSlot)...))...)}
	}
	key := portKey(proto, published)
	t.put(Ports, key, chain)
	for slot, e := range stickySlots(endpoints) {
		t.put(Endpoints, key+string(native(uint32(slot+limitedSlot))), endpointBytes(e))
	}
	t.putLimits(key, at, clients)
}

// hashClient loads the client's slot into register i. The hash has a fixed seed, because otherwise the kernel would
// choose a random seed for each rule.
func (f family) hashClient(i int, first uint32) []expr.Any {
	const scratch, seed = 8, 0x6d757374
	return []expr.Any{
		f.addr(false, scratch),
		&expr.Hash{
			SourceRegister: reg(scratch), DestRegister: reg(i), Length: f.addrLen,
			Modulus: stickyBuckets, Seed: seed, Offset: first, Type: expr.HashTypeJenkins,
		},
	}
}

// stickySlots assigns an endpoint to each slot by rendezvous hashing. Removing an endpoint moves only its own clients.
// Adding an endpoint moves only the clients that the new endpoint takes over. The hash ignores the endpoint's port, so
// a client reaches the same task on all ports of a VIP.
func stickySlots(endpoints []netip.AddrPort) []netip.AddrPort {
	weight := func(e netip.AddrPort, slot int) uint64 {
		h := fnv.New64a()
		_, _ = h.Write(append(e.Addr().AsSlice(), byte(slot))) // never fails
		// FNV alone leaves the high bits of similar inputs correlated. SplitMix64's finalizer, below, removes that
		// correlation.
		x := h.Sum64()
		x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
		x = (x ^ x>>27) * 0x94d049bb133111eb
		return x ^ x>>31
	}
	slots := make([]netip.AddrPort, stickyBuckets)
	for slot := range slots {
		slots[slot] = slices.MaxFunc(endpoints, func(a, b netip.AddrPort) int { return cmp.Compare(weight(a, slot), weight(b, slot)) })
	}
	return slots
}
