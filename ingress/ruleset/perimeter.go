package ruleset

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
)

// shielded is the set of address . protocol . port . device index for the ports that are closed on that device.
const shielded = "shielded"

// Perimeter maps each private address of a host to the indexes of the external devices that are outside its network.
// The kernel accepts packets for any local address on any device, so binding a port to an address does not hide it.
type Perimeter map[netip.Addr][]int

func shieldedSet(f family) nftables.Set {
	return nftables.Set{
		Name: shielded, KeyByteOrder: binaryutil.BigEndian, Concatenation: true,
		KeyType: nftables.MustConcatSetType(f.addrType, nftables.TypeInetProto, nftables.TypeInetService, nftables.TypeIFIndex),
	}
}

// Shield closes a port on the devices outside its address's network. t is a mesh or bridge table of the same family.
func (p Perimeter) Shield(t *Table, proto byte, at netip.AddrPort) {
	for _, device := range p[at.Addr()] {
		t.put(shielded, string(at.Addr().AsSlice())+portKey(proto, at.Port())+string(native(uint32(device))), "")
	}
}

// metaSecpath is NFT_META_SECPATH, which is 1 for a packet that IPsec has authenticated.
const metaSecpath expr.MetaKey = 25

// isShielded exempts IPsec. A policy-based tunnel has no device, so its packets arrive on the external one.
func (f family) isShielded() []expr.Any {
	return append(f.target(), &expr.Meta{Key: expr.MetaKeyIIF, Register: reg(f.portReg + 2)}, in(shielded, false),
		&expr.Meta{Key: metaSecpath, Register: reg(0)}, match(expr.CmpOpNeq, []byte{1}))
}

// withoutSecpath adapts a rule to a kernel without CONFIG_XFRM. It loads the protocol instead, which is never 1 (ICMP)
// for a port. The rule thus keeps its outline.
func withoutSecpath(exprs []expr.Any) []expr.Any {
	exprs = slices.Clone(exprs)
	for i, e := range exprs {
		if m, ok := e.(*expr.Meta); ok && m.Key == metaSecpath {
			exprs[i] = &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: m.Register}
		}
	}
	return exprs
}

func dropShielded(f family) Rule {
	return rule(f.nft, "drop private port from external device", f.isShielded(), counter(), verdict(expr.VerdictDrop))
}

// dropStrayFrames drops the unencrypted frames that did not travel on the data path. Their source address proves
// nothing, because any host on another link can use it.
func dropStrayFrames(f family, n Names) []Rule {
	if n.Underlay.BitLen() != 8*int(f.addrLen) {
		return nil
	}
	frames, drop := framesOf(n, n.VNI), verdict(expr.VerdictDrop)
	return []Rule{
		rule(f.nft, "drop VXLAN to another address", frames, []expr.Any{f.addr(true, 0), match(expr.CmpOpNeq, n.Underlay.AsSlice())}, counter(), drop),
		rule(f.nft, "drop VXLAN from external device", frames, f.isShielded(), noReturnRoute(), counter(), drop),
	}
}

// noReturnRoute matches if the route to a packet's source does not use the device on which the packet arrived.
func noReturnRoute() []expr.Any {
	return []expr.Any{&expr.Fib{Register: reg(0), FlagSADDR: true, FlagIIF: true, ResultOIF: true}, match(expr.CmpOpEq, native(0))}
}
