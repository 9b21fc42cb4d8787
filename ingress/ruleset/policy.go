package ruleset

import (
	"net/netip"

	"github.com/google/nftables/expr"

	"github.com/muster/muster/internal/cidr"
)

// PutGuarded restricts access to a local task, within its network, to its allowed callers.
func (t *Table) PutGuarded(task netip.Addr) {
	const chain = "callers"
	if t.Chains[chain] == nil {
		t.Chains[chain] = policyChain(familyOf(t.Family))
	}
	t.put(Guarded, string(task.AsSlice()), chain)
}

// PutCaller allows the addresses of a prefix to reach one port of a guarded task, or all ports if
// both port and proto are 0. Prefixes for the same port must not overlap.
func (t *Table) PutCaller(task netip.Addr, from netip.Prefix, proto byte, port uint16) {
	PutCallerRange(t, task, from, proto, port, port)
}

// PutCallerRange is like [Table.PutCaller] for an inclusive range of ports. Different ranges must not overlap.
func PutCallerRange(t *Table, task netip.Addr, from netip.Prefix, proto byte, first, last uint16) {
	key := func(a netip.Addr, port uint16) string {
		return string(task.AsSlice()) + string(a.AsSlice()) + portKey(proto, port)
	}
	t.Sets[Callers].Elements[Element{Key: key(from.Masked().Addr(), first), Last: key(cidr.Last(from), last)}] = ""
}

// policyChain builds the chain that enforces network policies. Packets from allowed clients return to the calling
// chain, and all other packets are rejected.
func policyChain(f family) *Chain {
	pair, proto := []expr.Any{f.addr(true, 0), f.addr(false, f.portReg)}, 2*f.portReg
	all := append(pair[:2:2], &expr.Immediate{Register: reg(proto), Data: native(0)}, &expr.Immediate{Register: reg(proto + 1), Data: native(0)})
	one := append(pair[:2:2], &expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg(proto)}, destinationPort(proto+1))
	back := verdict(expr.VerdictReturn)
	return &Chain{Rules: append([]Rule{
		rule(f.nft, "policy allows all ports", all, []expr.Any{in(Callers, false)}, back),
		rule(f.nft, "policy allows this port", one, []expr.Any{in(Callers, false)}, back),
	}, rejectProhibited(f, "denied by network policy")...)}
}

// resetRevoked resets a guarded task's side of a connection whose client is no longer allowed. The conntrack entry is
// gone, so the kernel would treat the task's next packet as a new outbound connection. The rule identifies guarded
// tasks through the set Callers, in which each guarded task is listed as its own caller.
func resetRevoked(f family, n Names) Rule {
	proto := 2 * f.portReg
	all := []expr.Any{&expr.Immediate{Register: reg(proto), Data: native(0)}, &expr.Immediate{Register: reg(proto + 1), Data: native(0)}}
	one := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg(proto)},
		&expr.Payload{DestRegister: reg(proto + 1), Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 2}, // source port
	}
	return rule(f.nft, "reset connection denied by policy", iif(n.Tasks), tcpWithout(syn),
		[]expr.Any{f.addr(false, 0), f.addr(false, f.portReg)}, all, []expr.Any{in(Callers, false)},
		f.pair(), all, []expr.Any{in(Callers, true)}, f.pair(), one, []expr.Any{in(Callers, true)},
		counter(), []expr.Any{&expr.Reject{Type: tcpReset}})
}

// rejectProhibited rejects matching packets as prohibited. A mid-stream packet of a previously
// allowed connection gets a TCP reset instead, because the client would otherwise hang for a long
// time.
func rejectProhibited(f family, purpose string, which ...expr.Any) []Rule {
	return []Rule{
		rule(f.nft, purpose+", reset", tcpWithout(syn), which, counter(), []expr.Any{&expr.Reject{Type: tcpReset}}),
		rule(f.nft, purpose, which, f.prohibit()),
	}
}
