package ruleset

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables/expr"
)

// PutVirtualPort translates one port of a VIP. Connections to that port from the same network are balanced across the
// endpoints. The VIP must also be added with [Table.PutVirtual], which handles all other ports, and also this port if
// it has no endpoints. If sticky is set, the client's address selects the endpoint.
func PutVirtualPort(t *Table, proto byte, virtual netip.AddrPort, endpoints []netip.AddrPort, sticky bool) {
	if len(endpoints) == 0 {
		return
	}
	f, addr := familyOf(t.Family), virtual.Addr().AsSlice()
	chain := fmt.Sprintf("t%d_%d", firstCount(len(endpoints)), (uint16(addr[len(addr)-1])+virtual.Port())%shards)
	if sticky {
		chain, endpoints = "t_sticky", stickySlots(endpoints)
	}
	if t.Chains[chain] == nil {
		keys := rotateSlots(VirtualTargets, f.target(), f.portReg+2, 0, len(endpoints))
		if sticky {
			keys = [][]expr.Any{append(f.target(), f.hashClient(f.portReg+2, 0)...)}
		}
		t.Chains[chain] = &Chain{Rules: append([]Rule{rejectOtherNetworks(f)}, translate(f, VirtualTargets, keys...)...)}
	}
	key := string(addr) + portKey(proto, virtual.Port())
	t.put(VirtualPorts, key, chain)
	if !sticky {
		putRotation(t, rotation{VirtualTargets, key, 0}, endpoints, endpointBytes)
		return
	}
	for slot, e := range endpoints {
		t.put(VirtualTargets, key+string(native(uint32(slot))), endpointBytes(e))
	}
}

// publishVirtualPorts translates the ports of VIPs for matching clients, like publishVirtual.
func publishVirtualPorts(f family, from []expr.Any) []Rule {
	firstSlot := []expr.Any{&expr.Immediate{Register: reg(f.portReg + 2), Data: native(0)}}
	return []Rule{
		rule(f.nft, "translated VIP ports", from, f.target(), []expr.Any{jumpTo(VirtualPorts)}),
		rule(f.nft, "drop untranslated packet during update", from, f.target(), firstSlot, inMap(VirtualTargets), counter(), verdict(expr.VerdictDrop)),
	}
}

// PutOutside adds an endpoint that has the address of a node or of an external host. Translated connections to it are
// masqueraded, because its replies would not return through this node. If this node has the address, tasks may connect.
func PutOutside(t *Table, proto byte, at netip.AddrPort) {
	t.put(outsideTargets, string(at.Addr().AsSlice())+portKey(proto, at.Port()), "")
}

func (f family) toOutside() []expr.Any { return append(f.target(), in(outsideTargets, false)) }
