package ruleset

import (
	"github.com/google/nftables/expr"
)

// afterFirewalls is a priority after the prerouting chains of host firewalls.
const afterFirewalls = 1000

// isOurs matches if the first register holds the mark of a node.
func (n Names) isOurs() []expr.Any {
	return []expr.Any{and(n.MarkTagMask), match(expr.CmpOpEq, native(n.MarkTag))}
}

func loadMark() []expr.Any   { return []expr.Any{&expr.Meta{Key: expr.MetaKeyMARK, Register: reg(0)}} }
func loadCtMark() []expr.Any { return []expr.Any{&expr.Ct{Key: expr.CtKeyMARK, Register: reg(0)}} }

// setMark sets the packet's mark to the first register.
func setMark() []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg(0)}}
}

func unsetMark() []expr.Any {
	return append([]expr.Any{&expr.Immediate{Register: reg(0), Data: native(0)}}, setMark()...)
}

// markReversePath marks a packet from another node with the sending node's mark. The packet keeps that mark while it
// traverses the host's firewall. A strict reverse-path filter, such as firewalld's IPv6_rpfilter, then finds that the
// route back to the client uses the overlay. markRoute removes the mark.
func markReversePath(f family, n Names) Rule {
	return rule(f.nft, "mark for reverse-path filter", iif(n.Overlay), markSender())
}

// markOrigin records in the connection mark which node a connection arrived through, or which node a task is connecting
// to. If this node also has the destination address, a task's connection stays local and is not marked.
func markOrigin(f family, n Names) []Rule {
	noteMark := &expr.Ct{Key: expr.CtKeyMARK, SourceRegister: true, Register: reg(0)}
	return []Rule{
		rule(f.nft, "save ingress node in connmark", ctAny(expr.CtKeySTATE, ctNew), iif(n.Overlay), []expr.Any{
			sourceMAC(), pick(Origin), noteMark,
		}),
		markRelayed(f, n),
		rule(f.nft, "save destination node in connmark", ctAny(expr.CtKeySTATE, ctNew), iif(n.Tasks), []expr.Any{
			f.addr(true, 0), pick(Machines),
			&expr.Fib{Register: reg(1), ResultADDRTYPE: true, FlagDADDR: true},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: reg(1), Data: native(typeLocal)},
			noteMark,
		}),
	}
}

// markRoute sets the mark for policy routing. If a task sends a packet on a marked connection, the packet is routed to
// the node that the connection mark identifies. markRoute runs after the host's firewall. Otherwise the firewall's
// reverse-path filter would use this mark, find a route through the overlay instead of the task's veth, and drop the
// packet.
func markRoute(f family, n Names) []Rule {
	return []Rule{
		rule(f.nft, "clear reverse-path mark", loadMark(), n.isOurs(), iif(n.Overlay), unsetMark()),
		rule(f.nft, "restore mark for policy routing", iif(n.Tasks), loadCtMark(), n.isOurs(), loadCtMark(), setMark()),
		returnToSender(f, n, iif(n.Overlay), f.toExternal()), // this node is the relay
	}
}

// clearMark clears the packet mark after the route has been selected. Otherwise the outer VXLAN packet would inherit
// the mark and be routed into the tunnel again.
func clearMark(f family, n Names) []Rule {
	return []Rule{rule(f.nft, "clear mark before encapsulation", loadMark(), n.isOurs(), n.toNodes(), unsetMark())}
}
