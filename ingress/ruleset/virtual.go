package ruleset

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// PutVirtual gives a service an address of its own: connections to it from the
// same network are spread over the endpoints, on all ports and protocols, or
// refused at once when there are none. All must be of the table's family. The
// order of the endpoints is that of their slots.
func (t *Table) PutVirtual(virtual netip.Addr, endpoints []netip.Addr) {
	chain := virtualName(virtual, len(endpoints))
	if t.Chains[chain] == nil {
		t.Chains[chain] = virtualBalancer(familyOf(t.Family), len(endpoints))
	}
	key := string(virtual.AsSlice())
	t.put(Virtual, key, chain)
	for slot, e := range endpoints {
		t.put(VirtualEndpoints, key+string(native(uint32(slot))), string(e.AsSlice()))
	}
}

// PutItself has a task here that calls its own service see it called by the
// service's virtual address: it would answer itself directly. Of several, as a
// service has while it moves to another, it is the lowest in whatever order they come.
func (t *Table) PutItself(task, virtual netip.Addr) {
	key, value := string(task.AsSlice())+string(task.AsSlice()), string(virtual.AsSlice())
	if other, ok := t.Sets[Itself].Elements[Element{Key: key}]; !ok || value < other {
		t.put(Itself, key, value)
	}
}

// virtualName shares counters among addresses as balancerName does among ports.
func virtualName(a netip.Addr, endpoints int) string {
	if endpoints == 0 {
		return "v0"
	}
	b := a.AsSlice()
	return fmt.Sprintf("v%d_%d", endpoints, b[len(b)-1]%shards)
}

// publishVirtual translates virtual addresses for tasks here. Where the address
// is one, its balancer has the last word; only if that is newer than the packet
// it has no rules yet, and the packet goes on, see missed.
func publishVirtual(f family, n Names) []Rule {
	return []Rule{
		rule(f.nft, "virtual addresses", iif(n.Tasks), []expr.Any{f.addr(true, 0), jumpTo(Virtual)}),
		rule(f.nft, "a change overtook it", iif(n.Tasks), []expr.Any{
			f.addr(true, 0), &expr.Immediate{Register: reg(f.portReg), Data: native(0)}, // any has a slot 0
		}, inMap(VirtualEndpoints), counter(), verdict(expr.VerdictDrop)),
	}
}

// virtualBalancer spreads connections evenly over the endpoints of a virtual
// address, see balancer. It is for those in the address's network alone.
func virtualBalancer(f family, endpoints int) *Chain {
	foreign := otherNetworks(f)
	if endpoints == 0 {
		return &Chain{Rules: append([]Rule{foreign}, refuse(f)...)}
	}
	return &Chain{Rules: []Rule{
		foreign,
		rule(f.nft, "spread", []expr.Any{
			f.addr(true, 0),
			&expr.Numgen{Register: reg(f.portReg), Modulus: uint32(endpoints), Type: unix.NFT_NG_INCREMENTAL},
			pick(VirtualEndpoints),
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(f.nft), RegAddrMin: reg(0)},
		}),
		rule(f.nft, "the slot has just gone", verdict(expr.VerdictDrop)),
	}}
}

// otherNetworks refuses who calls a virtual address from outside its network.
func otherNetworks(f family) Rule {
	return rule(f.nft, "another network's", f.pair(), []expr.Any{in(Together, true)}, f.prohibit())
}
