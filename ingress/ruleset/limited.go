package ruleset

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables/expr"

	"github.com/muster/muster/internal/cidr"
)

// PutLimitedPort is like PutPort for a port that is restricted to some of the node's addresses or
// to some clients. The prefixes of each kind must not overlap. A connection to the port on another
// address reaches the node's own listener, if any.
func (t *Table) PutLimitedPort(proto byte, published uint16, endpoints []netip.AddrPort, at netip.Prefix, clients []netip.Prefix) {
	chain := fmt.Sprintf("l%d_%d", firstCount(len(endpoints)), published%shards)
	if len(endpoints) == 0 {
		chain = "l0"
	}
	if t.Chains[chain] == nil {
		t.Chains[chain] = limitedBalancer(familyOf(t.Family), len(endpoints))
	}
	key := portKey(proto, published)
	t.put(Ports, key, chain)
	putRotation(t, rotation{Endpoints, key, limitedSlot}, endpoints, endpointBytes)
	t.putLimits(key, at, clients)
}

// putLimits restricts the port that key identifies. It sets the local addresses on which the port is published, and the
// port's allowed clients.
func (t *Table) putLimits(key string, at netip.Prefix, clients []netip.Prefix) {
	put := func(set string, p netip.Prefix) {
		e := Element{Key: key + string(p.Masked().Addr().AsSlice()), Last: key + string(cidr.Last(p).AsSlice())}
		t.Sets[set].Elements[e] = ""
	}
	put(PortAddresses, at)
	for _, p := range clients {
		put(PortClients, p)
	}
}

// limitedSlot is the slot (endpoint number) of a restricted port's first endpoint. It is not 0, because hasEndpoint
// uses slot 0 to recognize unrestricted ports. The addresses of restricted ports are in PortAddresses.
const limitedSlot = 1

// limitedBalancer is a balancer for restricted ports. It rejects clients that are not on the allow list instead of
// dropping their packets. Dropping would not hide the port, because other ports respond. Also, if a client were left
// off the list by mistake, dropping would make that client wait for a timeout.
func limitedBalancer(f family, endpoints int) *Chain {
	rules := limit(f)
	if endpoints == 0 {
		return &Chain{Rules: append(rules, rejectNoEndpoint(f)...)}
	}
	return &Chain{Rules: append(rules, roundRobin(f, endpoints, limitedSlot)...)}
}

// limit passes only packets that match a restricted port's addresses and allowed clients.
func limit(f family) []Rule {
	return append([]Rule{
		rule(f.nft, "skip port bound to another address", port(), []expr.Any{f.addr(true, 2), in(PortAddresses, true)}, verdict(expr.VerdictReturn)),
	}, rejectProhibited(f, "client not on allow list", append(port(), f.addr(false, 2), in(PortClients, true))...)...)
}

// calledPorts returns matches for packets to a published port. A restricted port matches only on the addresses where it
// is published. Unrestricted ports match only if they have endpoints.
func calledPorts(f family) [][]expr.Any {
	return [][]expr.Any{
		append(port(), hasEndpoint()...),
		append(port(), f.addr(true, 2), in(PortAddresses, false)),
	}
}

// roundRobin applies DNAT to the endpoints of a port in round-robin order.
func roundRobin(f family, endpoints int, first uint32) []Rule {
	return translate(f, Endpoints, rotateSlots(Endpoints, port(), 2, first, endpoints)...)
}
