package ruleset

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables/expr"
)

// PutVirtual adds a service VIP. Connections to it from the same network are balanced across the endpoints, on all
// ports and protocols, or rejected immediately if there are no endpoints. All addresses must be of the table's family.
// The endpoints are assigned to round-robin slots in the given order.
func (t *Table) PutVirtual(virtual netip.Addr, endpoints []netip.Addr) {
	chain := virtualBalancerName(virtual, len(endpoints))
	if t.Chains[chain] == nil {
		t.Chains[chain] = virtualBalancer(familyOf(t.Family), len(endpoints))
	}
	key := string(virtual.AsSlice())
	t.put(Virtual, key, chain)
	putRotation(t, rotation{VirtualEndpoints, key, 0}, endpoints, func(e netip.Addr) string { return string(e.AsSlice()) })
}

// PutItself handles a local task that connects to its own service and is balanced back to itself. It makes that
// connection appear to come from the VIP. Otherwise the task would reply to itself directly. A task may be an endpoint
// of several VIPs. The lowest VIP is then used, regardless of the order of the PutItself calls.
func (t *Table) PutItself(task, virtual netip.Addr) {
	key, value := string(task.AsSlice())+string(task.AsSlice()), string(virtual.AsSlice())
	if other, ok := t.Sets[Itself].Elements[Element{Key: key}]; !ok || value < other {
		t.put(Itself, key, value)
	}
}

// virtualBalancerName returns the name of a VIP's balancer chain. VIPs share round-robin counters
// in the same way as ports; see balancerName.
func virtualBalancerName(a netip.Addr, endpoints int) string {
	if endpoints == 0 {
		return "v0"
	}
	b := a.AsSlice()
	return fmt.Sprintf("v%d_%d", firstCount(endpoints), b[len(b)-1]%shards)
}

// publishVirtual translates VIPs for matching clients. For a VIP, the balancer chain gives the final verdict. The exception
// is a balancer that was added while the packet was being processed. The packet sees no rules in that balancer and
// falls through; see dropUntranslated.
func publishVirtual(f family, from []expr.Any) []Rule {
	return []Rule{
		rule(f.nft, "service VIPs", from, []expr.Any{f.addr(true, 0), jumpTo(Virtual)}),
		rule(f.nft, "drop untranslated packet during update", from, []expr.Any{
			f.addr(true, 0), &expr.Immediate{Register: reg(f.portReg), Data: native(0)}, // every VIP with endpoints has a slot 0
		}, inMap(VirtualEndpoints), counter(), verdict(expr.VerdictDrop)),
	}
}

// virtualBalancer spreads connections evenly over the endpoints of a VIP; see balancer. It serves
// only clients in the VIP's network.
func virtualBalancer(f family, endpoints int) *Chain {
	foreign := rejectOtherNetworks(f)
	if endpoints == 0 {
		return &Chain{Rules: append([]Rule{foreign}, rejectNoEndpoint(f)...)}
	}
	keys := rotateSlots(VirtualEndpoints, []expr.Any{f.addr(true, 0)}, f.portReg, 0, endpoints)
	return &Chain{Rules: append([]Rule{foreign}, translate(f, VirtualEndpoints, keys...)...)}
}

// rejectOtherNetworks rejects connections to a VIP from outside its network.
func rejectOtherNetworks(f family) Rule {
	return rule(f.nft, "reject VIP of another network", f.pair(), []expr.Any{in(Together, true)}, f.prohibit())
}
