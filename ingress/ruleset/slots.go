package ruleset

import (
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// countsPerChain is the number of consecutive endpoint counts that one balancer chain serves. Within that range, an
// endpoint change needs no new jump and no new rule. Adding either is expensive, because the kernel then walks all
// services or all endpoints.
const countsPerChain = 4

// firstCount returns the lowest endpoint count of the chain that serves the given count.
func firstCount(endpoints int) int { return endpoints - (endpoints-1)%countsPerChain }

// rotateSlots returns lookup keys for [translate] that select a slot (an endpoint number) by round robin. It returns
// one key for each endpoint count that the chain serves, highest first. The key for a higher count matches only if that
// count's last slot exists. A key consists of the prefix expressions and then the slot number, which is loaded into
// register i. The "first" argument is the number of the first slot.
func rotateSlots(set string, prefix []expr.Any, i int, first uint32, endpoints int) (keys [][]expr.Any) {
	lowest := uint32(firstCount(endpoints))
	for n := lowest + countsPerChain - 1; n >= lowest; n-- {
		var hasLast []expr.Any
		if n > lowest {
			hasLast = slices.Concat(prefix, []expr.Any{&expr.Immediate{Register: reg(i), Data: native(first + n - 1)}}, inMap(set))
		}
		keys = append(keys, slices.Concat(hasLast, prefix, []expr.Any{
			&expr.Numgen{Register: reg(i), Modulus: n, Type: unix.NFT_NG_INCREMENTAL, Offset: first},
		}))
	}
	return keys
}

// translate applies DNAT to the endpoint that the first matching key selects in the map. If a packet arrives just as
// its slot is removed, the packet is dropped and the client retransmits it. Without the drop rule, the connection would
// be refused.
func translate(f family, set string, keys ...[]expr.Any) (rules []Rule) {
	nat := &expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(f.nft), RegAddrMin: reg(0)}
	if set != VirtualEndpoints { // the values of VirtualEndpoints have no ports
		nat.RegProtoMin, nat.Specified = reg(f.portReg), true
	}
	for _, key := range keys {
		rules = append(rules, rule(f.nft, "load balance", key, []expr.Any{pick(set), nat}))
	}
	return append(rules, rule(f.nft, "drop if endpoint was just removed", verdict(expr.VerdictDrop)))
}
