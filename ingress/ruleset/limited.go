package ruleset

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// PutLimitedPort is PutPort for a port that is called by some of the node's
// addresses alone, or by some clients: the prefixes of each must not overlap.
// Whoever calls the port by another address finds what the node itself has there.
func (t *Table) PutLimitedPort(proto byte, published uint16, endpoints []netip.AddrPort, at netip.Prefix, clients []netip.Prefix) {
	chain := fmt.Sprintf("l%d_%d", len(endpoints), published%shards)
	if len(endpoints) == 0 {
		chain = "l0"
	}
	if t.Chains[chain] == nil {
		t.Chains[chain] = limitedBalancer(familyOf(t.Family), len(endpoints))
	}
	key := portKey(proto, published)
	t.put(Ports, key, chain)
	for slot, e := range endpoints {
		t.put(Endpoints, key+string(native(uint32(slot+limitedSlot))), endpointBytes(e))
	}
	putLimits(t, key, at, clients)
}

// putLimits says at which addresses the port of a key answers, and whom.
func putLimits(t *Table, key string, at netip.Prefix, clients []netip.Prefix) {
	put := func(set string, p netip.Prefix) {
		e := Element{Key: key + string(p.Masked().Addr().AsSlice()), Last: key + string(lastAddr(p).AsSlice())}
		t.Sets[set].Elements[e] = ""
	}
	put(PortAddresses, at)
	for _, p := range clients {
		put(PortClients, p)
	}
}

// limitedSlot is the first slot of limited ports, and not 0, by which hasEndpoint
// knows the others: what they are called by is in PortAddresses.
const limitedSlot = 1

// limitedBalancer is a balancer for ports that are not for everybody. Who may not
// is told so: a port that is silent among others that answer is no secret, but
// who should have been let in waits for it.
func limitedBalancer(f family, endpoints int) *Chain {
	rules := limit(f)
	if endpoints == 0 {
		return &Chain{Rules: append(rules, refuse(f)...)}
	}
	return &Chain{Rules: append(rules, spread(f, endpoints, limitedSlot)...)}
}

// limit lets only those packets go on that a limited port is for.
func limit(f family) []Rule {
	return append([]Rule{
		rule(f.nft, "by another address", port(), []expr.Any{f.addr(true, 2), in(PortAddresses, true)}, verdict(expr.VerdictReturn)),
	}, forbid(f, "not for this client", append(port(), f.addr(false, 2), in(PortClients, true))...)...)
}

// calledPorts match what is sent to a published port by an address at which it
// answers: of ports that are for everybody those with endpoints.
func calledPorts(f family) [][]expr.Any {
	return [][]expr.Any{
		append(port(), hasEndpoint()...),
		append(port(), f.addr(true, 2), in(PortAddresses, false)),
	}
}

// spread translates to the endpoints of a port in turns. A packet that got here as
// its slot was taken away is dropped: the client sends it again, whereas without a
// match it would be refused.
func spread(f family, endpoints int, first uint32) []Rule {
	return []Rule{
		rule(f.nft, "spread", port(), []expr.Any{
			&expr.Numgen{Register: reg(2), Modulus: uint32(endpoints), Type: unix.NFT_NG_INCREMENTAL, Offset: first},
			pick(Endpoints),
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(f.nft), RegAddrMin: reg(0), RegProtoMin: reg(f.portReg), Specified: true},
		}),
		rule(f.nft, "the slot has just gone", verdict(expr.VerdictDrop)),
	}
}
