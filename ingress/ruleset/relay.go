package ruleset

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/reserved"
)

// The rules in this file let a node without a session pass its new connections to a manager, which balances them with
// current tables. They need no process on that node. See "Stale nodes" in ingress/DESIGN.md.

const (
	// offerLifetime is how long a node uses a manager as its relay after that manager's last offer.
	offerLifetime = 3 * time.Second
	// relayAddrLifetime is shorter, because an update never changes the value of an element: a new relay must not find
	// its predecessor's address. One map would do, but nft 1.0.6 crashes when it lists a lookup of a lookup's result.
	relayAddrLifetime = offerLifetime - 100*time.Millisecond
	// noticeLifetime is how long a node counts as marked down after the last notice. It is shorter, so that a returning
	// node never has a notice without an offer.
	noticeLifetime = 1500 * time.Millisecond
)

const (
	currentRelay   = "relay"           // address family → mark of the manager whose offer is in force; set by packets
	relayAddr      = "relay_addr"      // address family → tunnel address of that manager; set by packets
	hasRelay       = "has_relay"       // address family, while an offer is in force, because a map has no inverted lookup; set by packets
	markedDown     = "marked_down"     // address family, while a notice is in force; set by packets
	managers       = "managers"        // MAC of the other nodes that are managers
	managerMarks   = "manager_marks"   // MAC . mark of the same nodes
	relayedPorts   = "relayed_ports"   // protocol . published port, if a manager can serve it for this node
	relayedVirtual = "relayed_virtual" // VIPs that a manager can serve for this node
	relayedTasks   = "relayed_tasks"   // source addresses that may arrive through any manager
	trustedRelays  = "trusted_relays"  // MAC of the managers that are not stale, which may relay for any task
)

func relaySets(f family) []nftables.Set {
	return []nftables.Set{
		{Name: currentRelay, KeyType: nftables.TypeNFProto, IsMap: true, DataType: nftables.TypeMark, Dynamic: true, HasTimeout: true, Timeout: offerLifetime},
		{Name: relayAddr, KeyType: nftables.TypeNFProto, IsMap: true, DataType: f.addrType, Dynamic: true, HasTimeout: true, Timeout: relayAddrLifetime},
		{Name: hasRelay, KeyType: nftables.TypeNFProto, Dynamic: true, HasTimeout: true, Timeout: offerLifetime},
		{Name: markedDown, KeyType: nftables.TypeNFProto, Dynamic: true, HasTimeout: true, Timeout: noticeLifetime},
		{Name: managers, KeyType: nftables.TypeEtherAddr},
		{Name: managerMarks, KeyType: nftables.MustConcatSetType(nftables.TypeEtherAddr, nftables.TypeMark), Concatenation: true},
		{Name: relayedPorts, KeyType: nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService), Concatenation: true},
		{Name: relayedVirtual, KeyType: f.addrType},
		{Name: relayedTasks, KeyType: f.addrType},
		{Name: trustedRelays, KeyType: nftables.TypeEtherAddr},
	}
}

// isSetByPackets reports whether the elements of a set are not part of the desired state.
func isSetByPackets(id ID, set string) bool {
	return id.Name == Mesh && slices.Contains([]string{currentRelay, relayAddr, hasRelay, markedDown}, set)
}

// PutManager accepts the offers of the node with the given index, and the connections that it relays.
func PutManager(t *Table, index uint32, tunnel netip.Addr) {
	mac, mark := reserved.NodeMAC(index).HardwareAddr(), string(native(reserved.NodeMark(index)))
	t.put(managers, string(mac), "")
	t.put(managerMarks, string(mac)+"\x00\x00"+mark, "")
	t.PutHome(mac, tunnel)
}

// PutTrustedRelay accepts any task's source address in the frames of the manager with the given index.
func PutTrustedRelay(t *Table, index uint32) {
	t.put(trustedRelays, string(reserved.NodeMAC(index).HardwareAddr()), "")
}

// PutRelayedPort passes the connections to a published port to the relay, while there is one.
func PutRelayedPort(t *Table, proto byte, published uint16) {
	t.put(relayedPorts, portKey(proto, published), "")
}

// PutRelayedVirtual is like PutRelayedPort, for a VIP.
func PutRelayedVirtual(t *Table, virtual netip.Addr) {
	t.put(relayedVirtual, string(virtual.AsSlice()), "")
}

// PutRelayedTask accepts a task's source address in the frames of managers.
func PutRelayedTask(t *Table, task netip.Addr) { t.put(relayedTasks, string(task.AsSlice()), "") }

// loadRelay loads the relay's mark into the first register. The rule does not match if there is no relay.
func loadRelay() []expr.Any { return []expr.Any{loadFamily(), pick(currentRelay)} }

// markSender sets the packet's mark to that of the node that sent the frame.
func markSender() []expr.Any { return append([]expr.Any{sourceMAC(), pick(Origin)}, setMark()...) }

// fromManagerWith matches if a manager sent the frame, and the expression loads that manager's mark into register 2.
func fromManagerWith(mark expr.Any) []expr.Any {
	return []expr.Any{sourceMAC(), mark, in(managerMarks, false)}
}

func loadFamily() expr.Any { return &expr.Meta{Key: expr.MetaKeyNFPROTO, Register: reg(0)} }

func packetMarkAt(i int) expr.Any { return &expr.Meta{Key: expr.MetaKeyMARK, Register: reg(i)} }

// acceptSignals records offers and notices. Both are datagrams to the VXLAN port inside the tunnel, which no task can
// send, and which a later rule drops. Only the relay's own offers extend its time, so another manager takes over if it
// fails.
func acceptSignals(f family, n Names) []Rule {
	is := func(signal reserved.Signal) []expr.Any {
		const lengthOffset, headerLen = 4, 8
		return slices.Concat(toPort(n.VXLANPort), iif(n.Overlay), toLocal(), []expr.Any{
			&expr.Payload{DestRegister: reg(0), Base: expr.PayloadBaseTransportHeader, Offset: lengthOffset, Len: 2},
			match(expr.CmpOpEq, []byte{0, headerLen + byte(signal)}),
		})
	}
	store := func(operation uint32) []expr.Any {
		return append(fromManagerWith(packetMarkAt(2)), loadFamily(), packetMarkAt(1),
			&expr.Dynset{SrcRegKey: reg(0), SrcRegData: reg(1), SetName: currentRelay, Operation: operation})
	}
	return []Rule{
		rule(f.nft, "accept offer to relay", is(reserved.Offer), markSender(), store(unix.NFT_DYNSET_OP_ADD)),
		rule(f.nft, "extend offer to relay", is(reserved.Offer), loadRelay(), setMark(), store(unix.NFT_DYNSET_OP_UPDATE), []expr.Any{
			loadFamily(), f.addr(false, 1),
			&expr.Dynset{SrcRegKey: reg(0), SrcRegData: reg(1), SetName: relayAddr, Operation: unix.NFT_DYNSET_OP_UPDATE},
			loadFamily(), &expr.Dynset{SrcRegKey: reg(0), SetName: hasRelay, Operation: unix.NFT_DYNSET_OP_UPDATE},
		}),
		rule(f.nft, "accept notice that this node is down", is(reserved.Notice), []expr.Any{
			sourceMAC(), in(silentNodes, true),
			loadFamily(), &expr.Dynset{SrcRegKey: reg(0), SetName: markedDown, Operation: unix.NFT_DYNSET_OP_UPDATE},
		}),
	}
}

// toRelay translates the destination to the relay's tunnel address.
func toRelay(f family) []expr.Any {
	return []expr.Any{loadFamily(), pick(relayAddr), &expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(f.nft), RegAddrMin: reg(0)}}
}

// relayPorts passes the matching connections to published ports to the relay.
func relayPorts(f family, which ...[]expr.Any) Rule {
	return rule(f.nft, "relay published port", port(), []expr.Any{in(relayedPorts, false)}, slices.Concat(which...), toLocal(), toRelay(f))
}

// relayVirtual routes the connections of tasks to VIPs to the relay, without translating them.
func relayVirtual(f family, n Names) Rule {
	return rule(f.nft, "relay VIP", []expr.Any{f.addr(true, 0), in(relayedVirtual, false)}, iif(n.Tasks), loadRelay(),
		[]expr.Any{&expr.Ct{Key: expr.CtKeyMARK, SourceRegister: true, Register: reg(0)}}, verdict(expr.VerdictAccept))
}

// toTunnelPort matches the connections to a TCP port of the node's own tunnel address.
func toTunnelPort(f family, n Names, port uint16) []expr.Any {
	return append(toTransport(unix.IPPROTO_TCP, port), n.toTunnel(f)...)
}

// hasProxyRules reports whether the table has the rules for the HTTP proxy, which uses only IPv4 between nodes.
func hasProxyRules(f family, n Names) bool { return n.Proxy && f.nft == nftables.TableFamilyIPv4 }

// toProxy translates the destination port to the local proxy's HTTPS port, which the host's firewall admits.
func toProxy(f family) []expr.Any {
	const httpsPort = 443
	return []expr.Any{
		f.addr(true, 0), &expr.Immediate{Register: reg(1), Data: binary.BigEndian.AppendUint16(nil, httpsPort)},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(f.nft), RegAddrMin: reg(0), RegProtoMin: reg(1), Specified: true},
	}
}

// relayProxy opens two ports for the local HTTP proxy: one while there is a relay, to which the port leads, and one while
// the node is marked down. The proxy has no privileges, so it cannot read the sets.
func relayProxy(f family, n Names) []Rule {
	if !hasProxyRules(f, n) {
		return nil
	}
	relayed, down := toTunnelPort(f, n, reserved.ProxyRelayPort), toTunnelPort(f, n, reserved.ProxyDownPort)
	reset := []expr.Any{&expr.Reject{Type: tcpReset}}
	return []Rule{
		rule(f.nft, "relay HTTP proxy", relayed, toRelay(f)),
		rule(f.nft, "no relay", relayed, reset),
		rule(f.nft, "node is marked down", down, []expr.Any{loadFamily(), in(markedDown, false)}, toProxy(f)),
		rule(f.nft, "node is not marked down", down, reset),
	}
}

// serveProxyRelay passes the connections of other nodes' proxies to the local one.
func serveProxyRelay(f family, n Names) []Rule {
	if !hasProxyRules(f, n) {
		return nil
	}
	return []Rule{rule(f.nft, "serve relayed HTTP requests", toTunnelPort(f, n, reserved.ProxyRelayPort), n.fromNodes(),
		f.inPrefix(false, n.Probes[0]), toProxy(f))}
}

// protectTunnelAddr keeps a relayed connection away from the node's own listeners if its port is no longer published.
// It also drops external packets that pose as another node's proxy.
func protectTunnelAddr(f family, n Names) []Rule {
	untranslated := []expr.Any{&expr.Ct{Key: expr.CtKeySTATUS, Register: reg(0)}, and(ctDNAT), match(expr.CmpOpEq, native(0))}
	isNew := slices.Concat(n.toTunnel(f), ctAny(expr.CtKeySTATE, ctNew))
	return append(reject(f, "port is not published", isNew, n.fromNodes(), untranslated, f.notICMP()),
		rule(f.nft, "drop external packet to tunnel address", isNew, n.notFromNodes(), iifNot(n.Tasks), iifNot("lo"), counter(), verdict(expr.VerdictDrop)))
}

// markRelayed records in the connection mark that a task's connection came through a manager, so that its replies return
// the same way. On the first overlay, every connection has such a mark.
func markRelayed(f family, n Names) Rule {
	return rule(f.nft, "save relay in connmark", ctAny(expr.CtKeySTATE, ctNew), n.fromNodes(), iifNot(n.Overlay),
		[]expr.Any{f.addr(false, 0), in(Subnets, false)}, f.foreignSource(),
		[]expr.Any{sourceMAC(), in(managers, false), sourceMAC(), pick(Origin)},
		[]expr.Any{&expr.Ct{Key: expr.CtKeyMARK, SourceRegister: true, Register: reg(0)}})
}

// returnToSender routes the matching replies through the node from which their connection came.
func returnToSender(f family, n Names, which ...[]expr.Any) Rule {
	return rule(f.nft, "return reply through the ingress node", loadCtMark(), n.isOurs(), ctDirection(ctReply), slices.Concat(which...),
		loadCtMark(), setMark())
}

// toExternal matches the packets to an address outside the cluster's networks.
func (f family) toExternal() []expr.Any { return []expr.Any{f.addr(true, 0), in(Subnets, true)} }

// returnRejections routes this node's own resets and ICMP errors through the node that has translated their connection.
// A client would not recognize them otherwise.
func returnRejections(f family, n Names) []Rule {
	return []Rule{
		returnToSender(f, n, f.toExternal()),
		returnToSender(f, n, n.toNodes(), []expr.Any{f.addr(true, 0), in(relayedTasks, false)}),
	}
}

// acceptRelayedReplies accepts the replies of a connection that goes through a manager. Their source is a VIP.
func acceptRelayedReplies(f family, n Names) Rule {
	return rule(f.nft, "accept reply through relay", ctDirection(ctReply), n.fromNodes(), ctAny(expr.CtKeySTATE, ctEstablished),
		fromManagerWith(&expr.Ct{Key: expr.CtKeyMARK, Register: reg(2)}), verdict(expr.VerdictAccept))
}

// dropForeignTasks drops a new connection whose source is a task that the sending node does not have, unless that node is
// a manager that may relay for the task. A gateway is accepted from any node, but only while this node has a relay.
func dropForeignTasks(f family, n Names) []Rule {
	const purpose = "drop task source from wrong node"
	isForeign := slices.Concat(n.fromNodes(), []expr.Any{f.addr(false, 0), in(Subnets, false)}, f.foreignSource())
	isGateway, isTask := []expr.Any{f.addr(false, 0), in(gateways, false)}, []expr.Any{f.addr(false, 0), in(gateways, true)}
	drop := append(counter(), verdict(expr.VerdictDrop)...)
	return []Rule{
		rule(f.nft, purpose, isForeign, isTask, []expr.Any{sourceMAC(), in(trustedRelays, true), f.addr(false, 0), in(relayedTasks, true)}, drop),
		rule(f.nft, purpose, isForeign, isTask, []expr.Any{sourceMAC(), in(managers, true)}, drop),
		rule(f.nft, purpose, isGateway, isForeign, iifNot(n.Overlay), drop),
		rule(f.nft, purpose, isGateway, isForeign, []expr.Any{loadFamily(), in(hasRelay, true)}, drop),
	}
}

// toTunnel matches the packets to the node's own tunnel address.
func (n Names) toTunnel(f family) []expr.Any {
	own := reserved.Tunnel4(n.Index)
	if f.nft == nftables.TableFamilyIPv6 {
		own = reserved.Tunnel6(n.Index)
	}
	return []expr.Any{f.addr(true, 0), match(expr.CmpOpEq, own.AsSlice())}
}

func (f family) notICMP() []expr.Any {
	icmp := byte(unix.IPPROTO_ICMP)
	if f.nft == nftables.TableFamilyIPv6 {
		icmp = unix.IPPROTO_ICMPV6
	}
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg(0)}, match(expr.CmpOpNeq, []byte{icmp})}
}
