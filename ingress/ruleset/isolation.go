package ruleset

import (
	"net"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// forward accepts the traffic that network isolation allows. From outside, it accepts only traffic to published ports.
// Rules that apply only to the first packet of a connection come after the rule for established connections. Forbidden
// traffic from a task is rejected, so that users see the error immediately. Traffic is silently dropped if it can only
// come from a node that spoofs addresses.
func forward(f family, n Names) []Rule {
	accept, drop := verdict(expr.VerdictAccept), verdict(expr.VerdictDrop)
	outside := slices.Concat(iifNot(n.Tasks), n.notFromNodes())
	return slices.Concat(clampMSS(f, n), clampOutbound(f, n), []Rule{
		// Drop VXLAN frames from tasks. Such a frame would leave with the node's address, which other nodes trust.
		rule(f.nft, "drop VXLAN from tasks", toPort(n.VXLANPort), iif(n.Tasks), counter(), drop),
		dropMarkedPlainText(f, n),
		acceptRelayedReplies(f, n),
		rule(f.nft, "drop reply from wrong node", ctDirection(ctReply), n.fromNodes(), ctAny(expr.CtKeySTATE, ctEstablished),
			f.foreignSource(), counter(), drop),
		rule(f.nft, "accept established", ctAny(expr.CtKeySTATE, ctEstablished|ctRelated), accept),
	}, dropInvalid(f, n), allowOnlyFrames(f, n), dropForeignTasks(f, n), rejectUnknownClients(f, n), []Rule{
		resetRevoked(f, n),
		rule(f.nft, "apply network policy", []expr.Any{f.addr(true, 0), jumpTo(Guarded)}),
		rule(f.nft, "accept DNAT", ctAny(expr.CtKeySTATUS, ctDNAT), accept),
	}, rejectMoved(f, n), []Rule{
		rule(f.nft, "drop unpublished inbound", outside, oif(n.Tasks), counter(), drop),
		rule(f.nft, "drop unpublished inbound", outside, n.toNodes(), counter(), drop),
		rule(f.nft, "accept published port via mesh", n.fromNodes(), f.target(), []expr.Any{in(Targets, false)}, accept),
		rule(f.nft, "accept task egress", iif(n.Tasks), oifNot(n.Tasks), n.notToNodes(),
			[]expr.Any{f.addr(false, 0), in(Confined, true)}, accept),
		rule(f.nft, "accept same network", iif(n.Tasks), f.pair(), []expr.Any{in(Together, false)}, accept),
		rule(f.nft, "accept same network", n.fromNodes(), f.pair(), []expr.Any{in(Together, false)}, accept),
		rule(f.nft, "accept task to remote node", iif(n.Tasks), n.toNodes(), []expr.Any{f.addr(true, 0)}, inMap(Machines), accept),
	}, reflectProbes(f, n), denyBridgeEgress(f, n), []Rule{
		rule(f.nft, "isolate networks", iif(n.Tasks), f.prohibit()),
		rule(f.nft, "isolate networks", n.fromNodes(), counter(), drop),
	})
}

// protectHost blocks tasks from the node itself. Tasks can reach only the node's HTTP proxy, its published ports, and
// the endpoints of balancers that have one of its addresses.
//
// Traffic to published ports is translated earlier and never reaches this chain. Tasks on other nodes are also rejected
// here, because only this node has the list of ports that it publishes. Local tasks with host access are left to the
// host's own rules.
func protectHost(f family, n Names) []Rule {
	isNew, ofTasks := ctAny(expr.CtKeySTATE, ctNew), []expr.Any{f.addr(false, 0), in(Subnets, false)}
	return slices.Concat(allowProxy(f, n, iif(n.Tasks)), []Rule{
		rule(f.nft, "accept task to endpoint on host", iif(n.Tasks), isNew, f.toOutside(), verdict(expr.VerdictAccept)),
		rule(f.nft, "reject task to host", iif(n.Tasks), isNew, ifgroup(expr.MetaKeyIIFGROUP, expr.CmpOpNeq, n.HostAccessGroup), f.prohibit()),
		rule(f.nft, "drop task source from wrong node", n.fromNodes(), isNew, ofTasks, f.foreignSource(), counter(), verdict(expr.VerdictDrop)),
	}, allowProxy(f, n, n.fromNodes()), []Rule{
		rule(f.nft, "accept task to endpoint on host", n.fromNodes(), isNew, f.toOutside(), verdict(expr.VerdictAccept)),
		rule(f.nft, "reject task to host", n.fromNodes(), isNew, ofTasks, f.prohibit()),
	})
}

// allowProxy lets the matching senders reach the node's HTTP proxy, so that tasks can use its HTTP routes like any
// other client.
func allowProxy(f family, n Names, from []expr.Any) (rules []Rule) {
	if !n.Proxy {
		return nil
	}
	for _, port := range []uint16{80, 443} {
		rules = append(rules, rule(f.nft, "accept task to HTTP proxy", l4proto(unix.IPPROTO_TCP),
			[]expr.Any{destinationPort(0), match(expr.CmpOpEq, []byte{byte(port >> 8), byte(port)})}, from, verdict(expr.VerdictAccept)))
	}
	return rules
}

// foreignSource matches if the source address belongs neither to the node that sent the frame nor to one of that node's
// tasks.
func (f family) foreignSource() []expr.Any {
	mask := net.CIDRMask(8*int(f.addrLen-1), 8*int(f.addrLen))
	return []expr.Any{
		sourceMAC(), f.addr(false, 2), in(Homes, true),
		sourceMAC(), f.addr(false, 2),
		&expr.Bitwise{SourceRegister: reg(2), DestRegister: reg(2), Len: f.addrLen, Mask: mask, Xor: make([]byte, f.addrLen)},
		in(Blocks, true),
	}
}

// wrongSourceMAC matches a VXLAN frame whose source MAC does not belong to the sending node. All
// sender checks rely on that MAC.
func (f family) wrongSourceMAC() []expr.Any {
	const source = 8 + 8 + 6 // after the UDP and VXLAN headers and the destination MAC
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
