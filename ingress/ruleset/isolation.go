package ruleset

import (
	"slices"

	"github.com/google/nftables/expr"
)

// forward lets pass what isolation allows, and from outside only what was
// published. Rules that only the first packet of a connection meets come behind
// that of known connections. What a task may not do is refused, so that people
// see it at once; what only a node that pretends can send is dropped.
func forward(f family, n Names) []Rule {
	accept, drop := verdict(expr.VerdictAccept), verdict(expr.VerdictDrop)
	outside := slices.Concat(iifNot(n.Tasks), n.notFromNodes())
	return slices.Concat([]Rule{
		// They would leave with the node's address, which other nodes trust.
		rule(f.nft, "frames do not come from tasks", toPort(n.VXLANPort), iif(n.Tasks), counter(), drop),
		rule(f.nft, "answers come from the task's node", ctDirection(ctReply), n.fromNodes(), ctAny(expr.CtKeySTATE, ctEstablished),
			f.notHome(), counter(), drop),
		rule(f.nft, "known connections", ctAny(expr.CtKeySTATE, ctEstablished|ctRelated), accept),
	}, invalid(f, n), framesAlone(f, n), []Rule{
		rule(f.nft, "tasks call from their node", n.fromNodes(), []expr.Any{f.addr(false, 0), in(Subnets, false)},
			f.notHome(), counter(), drop),
		revoked(f, n),
		rule(f.nft, "not for everybody", []expr.Any{f.addr(true, 0), jumpTo(Guarded)}),
		rule(f.nft, "published", ctAny(expr.CtKeySTATUS, ctDNAT), accept),
		rule(f.nft, "not published", outside, oif(n.Tasks), counter(), drop),
		rule(f.nft, "not published", outside, n.toNodes(), counter(), drop),
		rule(f.nft, "published, through another node", n.fromNodes(), f.target(), []expr.Any{in(Targets, false)}, accept),
		rule(f.nft, "tasks to the outside", iif(n.Tasks), oifNot(n.Tasks), n.notToNodes(),
			[]expr.Any{f.addr(false, 0), in(Confined, true)}, accept),
		rule(f.nft, "in one network", iif(n.Tasks), f.pair(), []expr.Any{in(Together, false)}, accept),
		rule(f.nft, "in one network", n.fromNodes(), f.pair(), []expr.Any{in(Together, false)}, accept),
		rule(f.nft, "tasks to another node, which decides", iif(n.Tasks), n.toNodes(), []expr.Any{f.addr(true, 0)}, inMap(Machines), accept),
		rule(f.nft, "in no network together", iif(n.Tasks), f.prohibit()),
		rule(f.nft, "in no network together", n.fromNodes(), counter(), drop),
	})
}

// shielded keeps tasks away from the node itself: of its ports they reach those
// that are published, which are translated before and do not get here. Tasks of
// other nodes are told so as well: only this node knows what it publishes. Tasks
// here that have host access are left to the machine's own rules.
func shielded(f family, n Names) []Rule {
	isNew, ofTasks := ctAny(expr.CtKeySTATE, ctNew), []expr.Any{f.addr(false, 0), in(Subnets, false)}
	return []Rule{
		rule(f.nft, "tasks do not call nodes", iif(n.Tasks), isNew, ifgroup(expr.MetaKeyIIFGROUP, expr.CmpOpNeq, n.HostAccessGroup), f.prohibit()),
		rule(f.nft, "tasks call from their node", n.fromNodes(), isNew, ofTasks, f.notHome(), counter(), verdict(expr.VerdictDrop)),
		rule(f.nft, "tasks do not call nodes", n.fromNodes(), isNew, ofTasks, f.prohibit()),
	}
}

// notHome matches when the source is no task of the node whose frame brought it,
// nor that node itself.
func (f family) notHome() []expr.Any {
	return []expr.Any{sourceMAC(), f.addr(false, 2), in(Homes, true)}
}

// misnamed matches a VXLAN frame with the source MAC of another node than the one
// that sent it: all that is asked of a sender goes by that MAC.
func (f family) misnamed() []expr.Any {
	const source = 8 + 8 + 6 // behind the headers of UDP and VXLAN, and the destination
	return []expr.Any{
		&expr.Payload{DestRegister: reg(0), Base: expr.PayloadBaseTransportHeader, Offset: source, Len: 6},
		f.addr(false, 2), in(Homes, true),
	}
}

// target loads destination address, protocol and port as a key of Targets.
func (f family) target() []expr.Any {
	return []expr.Any{
		f.addr(true, 0),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg(f.portReg)},
		destinationPort(f.portReg + 1),
	}
}
