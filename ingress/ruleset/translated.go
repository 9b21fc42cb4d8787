package ruleset

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// PutVirtualPort translates one port of a VIP. Connections to it from the same network are balanced across the
// endpoints. The VIP must also be added with [Table.PutVirtual], which handles the other ports and a port without
// endpoints. If sticky is set, the client's address selects the slot.
func PutVirtualPort(t *Table, proto byte, virtual netip.AddrPort, endpoints []netip.AddrPort, sticky bool) {
	if len(endpoints) == 0 {
		return
	}
	f, addr := familyOf(t.Family), virtual.Addr().AsSlice()
	chain := fmt.Sprintf("t%d_%d", len(endpoints), (uint16(addr[len(addr)-1])+virtual.Port())%shards)
	choose := []expr.Any{&expr.Numgen{Register: reg(f.portReg + 2), Modulus: uint32(len(endpoints)), Type: unix.NFT_NG_INCREMENTAL}}
	if sticky {
		endpoints = stickySlots(endpoints)
		chain, choose = "t_sticky", f.hashClient(f.portReg+2, 0)
	}
	if t.Chains[chain] == nil {
		t.Chains[chain] = &Chain{Rules: append([]Rule{rejectOtherNetworks(f)}, translate(f, VirtualTargets, f.target(), choose)...)}
	}
	key := string(addr) + portKey(proto, virtual.Port())
	t.put(VirtualPorts, key, chain)
	for slot, e := range endpoints {
		t.put(VirtualTargets, key+string(native(uint32(slot))), endpointBytes(e))
	}
}

// publishVirtualPorts translates the ports of VIPs for local tasks, like publishVirtual.
func publishVirtualPorts(f family, n Names) []Rule {
	firstSlot := []expr.Any{&expr.Immediate{Register: reg(f.portReg + 2), Data: native(0)}}
	return []Rule{
		rule(f.nft, "ports of virtual addresses", iif(n.Tasks), f.target(), []expr.Any{jumpTo(VirtualPorts)}),
		rule(f.nft, "a change overtook it", iif(n.Tasks), f.target(), firstSlot, inMap(VirtualTargets), counter(), verdict(expr.VerdictDrop)),
	}
}

// translate applies DNAT to the address and port that a map has for a key and a slot. A packet that arrives just as its
// slot is removed is dropped, so the client retransmits it. Without the drop rule, the connection would be refused.
func translate(f family, set string, key, slot []expr.Any) []Rule {
	return []Rule{
		rule(f.nft, "spread", key, slot, []expr.Any{
			pick(set),
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(f.nft), RegAddrMin: reg(0), RegProtoMin: reg(f.portReg), Specified: true},
		}),
		rule(f.nft, "the slot has just gone", verdict(expr.VerdictDrop)),
	}
}
