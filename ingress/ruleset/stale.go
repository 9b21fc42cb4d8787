package ruleset

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/reserved"
)

// The rules in this file protect a node from the outdated tables of its peers. They reject instead of dropping, so that
// clients fail immediately. See "Stale nodes" in ingress/DESIGN.md.

const (
	silentNodes = "silent"       // MAC of a down node that does not respond to probes
	unknownFrom = "unknown_from" // MAC of a stale node . local address or VIP that was allocated after its last update
	unknownTo   = "unknown_to"   // tunnel address of a down node . such an address
	unknownAs   = "unknown_as"   // the same key → gateway of the address's network, which the node accepts instead
	gateways    = "gateways"     // host number 1 of each subnet, which no task has
	retired     = "retired"      // addresses of the tasks on down nodes that should no longer run
)

func staleSets(f family) []nftables.Set {
	return []nftables.Set{
		{Name: silentNodes, KeyType: nftables.TypeEtherAddr},
		{Name: unknownFrom, KeyType: nftables.MustConcatSetType(nftables.TypeEtherAddr, f.addrType), Concatenation: true},
		{Name: unknownTo, KeyType: nftables.MustConcatSetType(f.addrType, f.addrType), Concatenation: true},
		{Name: unknownAs, KeyType: nftables.MustConcatSetType(f.addrType, f.addrType), Concatenation: true, IsMap: true, DataType: f.addrType},
		{Name: gateways, KeyType: f.addrType},
		{Name: retired, KeyType: f.addrType},
	}
}

// PutSilent rejects all connections from the node with the given index.
func PutSilent(t *Table, index uint32) {
	t.put(silentNodes, string(reserved.NodeMAC(index).HardwareAddr()), "")
}

// PutUnknownFrom rejects the connections to an address from the node with the given index.
func PutUnknownFrom(t *Table, index uint32, a netip.Addr) {
	t.put(unknownFrom, senderKey(reserved.NodeMAC(index).HardwareAddr(), a), "")
}

// PutUnknownTo rejects the connections from an address that are routed through the given tunnel address.
func PutUnknownTo(t *Table, tunnel, a netip.Addr) {
	t.put(unknownTo, string(tunnel.AsSlice())+string(a.AsSlice()), "")
}

// PutUnknownAs is like PutUnknownTo, but gives the connections a gateway as their source instead.
func PutUnknownAs(t *Table, tunnel, a, gateway netip.Addr) {
	t.put(unknownAs, string(tunnel.AsSlice())+string(a.AsSlice()), string(gateway.AsSlice()))
}

// PutGateway accepts a source address from all nodes, while this node has a relay.
func PutGateway(t *Table, a netip.Addr) { t.put(gateways, string(a.AsSlice()), "") }

// PutRetired rejects the connections to and from a task.
func PutRetired(t *Table, task netip.Addr) { t.put(retired, string(task.AsSlice()), "") }

// rejectStale rejects the new connections that result from a peer's outdated tables, before they are translated.
func rejectStale(f family, n Names) []Rule {
	fromSilent := append(n.fromNodes(), sourceMAC(), in(silentNodes, false))
	return slices.Concat(
		reject(f, "node is down", fromSilent, f.notICMP()), // the probes use ICMP
		[]Rule{rule(f.nft, "node is down", fromSilent, []expr.Any{f.addr(true, 0), in(Subnets, false)}, verdict(expr.VerdictDrop))},
		reject(f, "address is newer than the sender's tables", n.fromNodes(), []expr.Any{sourceMAC(), f.addr(true, 2), in(unknownFrom, false)}),
		reject(f, "client was replaced", n.fromNodes(), []expr.Any{f.addr(false, 0), in(retired, false)}),
		reject(f, "task was replaced", []expr.Any{f.addr(true, 0), in(retired, false)}),
		rejectNoEndpoint(f, []expr.Any{f.addr(true, 0), in(gateways, false)}))
}

// resetUnassigned is like rejectUnassigned, for other nodes. It leaves other protocols to the routes, because the probes
// of tunnels expect their error.
func resetUnassigned(f family, n Names) Rule {
	return rule(f.nft, "no endpoint", l4proto(unix.IPPROTO_TCP), n.fromNodes(), toUnassigned(f), []expr.Any{&expr.Reject{Type: tcpReset}})
}

// nexthop loads the gateway of the packet's route, which is a tunnel address if the packet goes to another node.
func (f family) nexthop() expr.Any {
	if f.nft == nftables.TableFamilyIPv6 {
		return &expr.Rt{Register: reg(0), Key: expr.RtNexthop6}
	}
	return &expr.Rt{Register: reg(0), Key: expr.RtNexthop4}
}

// nexthopAndSource loads a key of unknownTo or unknownAs.
func (f family) nexthopAndSource() []expr.Any {
	return []expr.Any{f.nexthop(), f.addr(false, f.portReg)}
}

// translateUnknownClients replaces a source address that is newer than the tables of the down node that it connects to.
// The node would drop the connection, or apply the network policy for the address's previous owner.
func translateUnknownClients(f family, n Names) Rule {
	return rule(f.nft, "SNAT client that is newer than the receiver's tables", n.toNodes(), f.nexthopAndSource(), []expr.Any{
		pick(unknownAs), &expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.nft), RegAddrMin: reg(0)},
	})
}

// rejectUnknownClients rejects such a connection on the second overlay, where a reply to the gateway has no route.
func rejectUnknownClients(f family, n Names) []Rule {
	return reject(f, "client is newer than the receiver's tables", n.toNodes(), f.nexthopAndSource(), []expr.Any{in(unknownTo, false)})
}

// rejectMoved rejects another node's connection to an address that now belongs to a task on a third node.
func rejectMoved(f family, n Names) []Rule {
	return reject(f, "address is on another node", n.fromNodes(), n.toNodes(), []expr.Any{f.addr(true, 0), in(Subnets, false)})
}
