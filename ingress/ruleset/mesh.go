package ruleset

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Names identifies the node's other kernel state that the rules refer to.
type Names struct {
	Overlay      string // VXLAN device that carries published-port traffic to other nodes
	OverlayGroup uint32 // device group of all VXLAN devices
	Wireguard    string // device that carries encrypted frames
	Tasks        string // the host ends of tasks' veths, with a trailing *
	MarkTag      uint32 // bits common to the marks of all ingress nodes
	MarkTagMask  uint32 // mask of MarkTag; the other bits identify the node
	// HostAccessGroup is the device group for the veths of tasks that may connect to the node itself.
	// It must not be 0, the group of all other veths.
	HostAccessGroup uint32
	// VNI is the VXLAN network identifier of unencrypted frames, and EncryptedVNI is the identifier
	// of frames inside WireGuard. Both have 24 bits.
	VNI, EncryptedVNI uint32
	VXLANPort         uint16
	// Underlay, if valid, is the only local address that accepts unencrypted frames.
	Underlay netip.Addr
	// Public is the address that 1:1 NAT translates to Underlay. It is zero without NAT.
	Public netip.Addr
	// NoPickup is true if conntrack classifies a mid-stream packet of an untracked connection as
	// invalid instead of new (net.netfilter.nf_conntrack_tcp_loose is 0).
	NoPickup bool
	// Proxy is true if tasks may connect to the node's HTTP proxy.
	Proxy bool
	// DenyEgress is true if the containers in bridge networks may not connect to other hosts.
	DenyEgress bool
	// Probes are the ranges of the nodes' IPv4 addresses on the two overlays.
	Probes [2]netip.Prefix
	// MSS6 limits the TCP segments of IPv6 connections between nodes, in bytes. 0 means no limit.
	MSS6 uint16
	// PodGateway is the source address of the nodes' own connections to pods. It is zero without a pod network.
	PodGateway netip.Addr
	// HostClient is the source address that the node's own connections to pods have before SNAT. It is zero unless
	// the node has a pod with hostNetwork.
	HostClient netip.Addr
	// Index is the node's index.
	Index uint32
}

// fromNodes and toNodes match packets that enter and leave through the VXLAN devices.
func (n Names) fromNodes() []expr.Any {
	return ifgroup(expr.MetaKeyIIFGROUP, expr.CmpOpEq, n.OverlayGroup)
}

func (n Names) toNodes() []expr.Any {
	return ifgroup(expr.MetaKeyOIFGROUP, expr.CmpOpEq, n.OverlayGroup)
}

func (n Names) notFromNodes() []expr.Any {
	return ifgroup(expr.MetaKeyIIFGROUP, expr.CmpOpNeq, n.OverlayGroup)
}

func (n Names) notToNodes() []expr.Any {
	return ifgroup(expr.MetaKeyOIFGROUP, expr.CmpOpNeq, n.OverlayGroup)
}

// senders yields matches for the sources whose packets get extra checks: local tasks, then other
// nodes.
func senders(n Names) iter.Seq2[string, []expr.Any] {
	return func(yield func(string, []expr.Any) bool) {
		_ = yield("tasks", iif(n.Tasks)) && yield("other nodes", n.fromNodes())
	}
}

// The sets of a table.
const (
	Ports            = "ports"             // protocol . published port → jump to the balancer for its endpoint count
	Endpoints        = "endpoints"         // protocol . published port . slot → task address . task port
	Empty            = "empty"             // protocol . published port, for ports with no endpoint
	PortAddresses    = "port_addresses"    // protocol . published port . address, for ports restricted by node address or client
	PortClients      = "port_clients"      // protocol . published port . client, for the same ports
	Virtual          = "virtual"           // VIP → jump to the balancer for its endpoint count
	VirtualEndpoints = "virtual_endpoints" // VIP . slot → task address
	VirtualPorts     = "virtual_ports"     // VIP . protocol . port → jump to the balancer for its endpoint count
	VirtualTargets   = "virtual_targets"   // VIP . protocol . port . slot → task address . task port
	Together         = "together"          // source . destination, when both are in the same network
	Guarded          = "guarded"           // local task with restricted callers → jump to the caller check
	Callers          = "callers"           // guarded task . caller . protocol . port; 0 . 0 for all ports
	Confined         = "confined"          // addresses of local tasks without external access
	Targets          = "targets"           // address . protocol . port on which local tasks serve published ports
	Homes            = "homes"             // MAC of a node's VXLAN device . address of the node or one of its tasks
	Blocks           = "blocks"            // MAC of a node's VXLAN device . first address of the node's block of 256
	Machines         = "machines"          // host address of another node → the node's mark
	Origin           = "origin"            // MAC of a node's VXLAN device → mark
	Peers            = "peers"             // data-path addresses that may send VXLAN frames
	Subnets          = "subnets"           // subnets of task addresses
	Encrypted        = "encrypted"         // subnets of encrypted networks, if there are also unencrypted ones
	Hairpin          = "hairpin"           // client address . task address, when both are on one node
	Itself           = "itself"            // task address . the same address → its service's VIP
)

// outsideTargets is the set of address . protocol . port of the endpoints on nodes and external hosts.
const outsideTargets = "outside_targets"

// New returns a mesh table with empty sets. No packet traverses it until [Table.Hook] is called.
func New(fam nftables.TableFamily) *Table {
	t := &Table{ID: ID{Family: fam, Name: Mesh}, Chains: make(map[string]*Chain), Sets: make(map[string]*Set)}
	t.rotations = make(map[rotation][]string)
	t.addSets(familyOf(fam))
	return t
}

// Hook adds the base chains, which every packet traverses, and returns t. Their rules test cheap,
// selective conditions first and device names last.
func (t *Table) Hook(n Names) *Table {
	f := familyOf(t.Family)
	hook := func(name string, typ nftables.ChainType, h *nftables.ChainHook, prio *nftables.ChainPriority, rules ...Rule) {
		t.Chains[name] = &Chain{Type: typ, Hook: h, Priority: prio, Rules: rules}
	}
	hook("guard", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, nftables.ChainPriorityRaw, append(antiSpoofing(f, n), markReversePath(f, n))...)
	hook("untracked", nftables.ChainTypeFilter, nftables.ChainHookOutput, nftables.ChainPriorityRaw, untracked(f, n)...)
	hook("steer_local", nftables.ChainTypeRoute, nftables.ChainHookOutput, nftables.ChainPriorityMangle, returnRejections(f, n)...)
	hook("remember", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, nftables.ChainPriorityMangle, markOrigin(f, n)...)
	hook("publish", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest, publish(f, n)...)
	hook("steer", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, nftables.ChainPriorityRef(afterFirewalls), markRoute(f, n)...)
	hook("publish_local", nftables.ChainTypeNAT, nftables.ChainHookOutput, nftables.ChainPriorityNATDest, publishLocal(f, n)...)
	hook("input", nftables.ChainTypeFilter, nftables.ChainHookInput, nftables.ChainPriorityFilter, input(f, n)...)
	hook("forward", nftables.ChainTypeFilter, nftables.ChainHookForward, nftables.ChainPriorityFilter, forward(f, n)...)
	hook("forget", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, nftables.ChainPriorityMangle, clearMark(f, n)...)
	hook("outbound", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, nftables.ChainPriorityNATSource, outbound(f, n)...)
	return t
}

func (t *Table) addSets(f family) {
	port := nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService)
	slot := nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService, nftables.TypeMark)
	endpoint := nftables.MustConcatSetType(f.addrType, nftables.TypeInetService)
	pair := nftables.MustConcatSetType(f.addrType, f.addrType)
	limit := nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService, f.addrType)
	target := nftables.MustConcatSetType(f.addrType, nftables.TypeInetProto, nftables.TypeInetService)
	caller := nftables.MustConcatSetType(f.addrType, f.addrType, nftables.TypeInetProto, nftables.TypeInetService)
	home := nftables.MustConcatSetType(nftables.TypeEtherAddr, f.addrType)
	virtualSlot := nftables.MustConcatSetType(f.addrType, nftables.TypeMark)
	targetSlot := nftables.MustConcatSetType(f.addrType, nftables.TypeInetProto, nftables.TypeInetService, nftables.TypeMark)
	for _, s := range slices.Concat(relaySets(f), staleSets(f), []nftables.Set{
		{Name: Ports, KeyType: port, Concatenation: true, IsMap: true, DataType: nftables.TypeVerdict},
		{Name: Endpoints, KeyType: slot, Concatenation: true, IsMap: true, DataType: endpoint},
		{Name: Empty, KeyType: port, Concatenation: true},
		{Name: PortAddresses, KeyType: limit, Concatenation: true, Interval: true},
		{Name: PortClients, KeyType: limit, Concatenation: true, Interval: true},
		{Name: Virtual, KeyType: f.addrType, IsMap: true, DataType: nftables.TypeVerdict},
		{Name: VirtualEndpoints, KeyType: virtualSlot, Concatenation: true, IsMap: true, DataType: f.addrType},
		{Name: VirtualPorts, KeyType: target, Concatenation: true, IsMap: true, DataType: nftables.TypeVerdict},
		{Name: VirtualTargets, KeyType: targetSlot, Concatenation: true, IsMap: true, DataType: endpoint},
		{Name: Together, KeyType: pair, Concatenation: true, Interval: true},
		{Name: Guarded, KeyType: f.addrType, IsMap: true, DataType: nftables.TypeVerdict},
		{Name: Callers, KeyType: caller, Concatenation: true, Interval: true},
		{Name: Confined, KeyType: f.addrType},
		{Name: pods, KeyType: f.addrType},
		{Name: Targets, KeyType: target, Concatenation: true},
		{Name: outsideTargets, KeyType: target, Concatenation: true},
		{Name: Homes, KeyType: home, Concatenation: true},
		{Name: Blocks, KeyType: home, Concatenation: true},
		{Name: Machines, KeyType: f.addrType, IsMap: true, DataType: nftables.TypeMark},
		{Name: Origin, KeyType: nftables.TypeEtherAddr, IsMap: true, DataType: nftables.TypeMark},
		shieldedSet(f),
		{Name: Peers, KeyType: f.addrType},
		{Name: Subnets, KeyType: f.addrType, Interval: true},
		{Name: Encrypted, KeyType: f.addrType, Interval: true},
		{Name: Hairpin, KeyType: pair, Concatenation: true},
		{Name: Itself, KeyType: pair, Concatenation: true, IsMap: true, DataType: f.addrType},
	}) {
		s.KeyByteOrder = binaryutil.BigEndian
		t.Sets[s.Name] = &Set{Spec: s, Elements: make(map[Element]string)}
	}
}

// antiSpoofing blocks tasks and peers from the node's loopback addresses. These addresses would otherwise be reachable,
// because route_localnet is enabled on veths and VXLAN devices. Replies to a local process that connected to 127.0.0.1
// are not blocked, because these rules run before conntrack rewrites a reply's destination to 127.0.0.1.
//
// antiSpoofing also drops a task's packets if the source address does not route back to the task's own device, because
// services trust client addresses. The same check applies to external packets with a task's source address, because
// conntrack would treat such packets as part of that task's connections. If the host's own network overlaps with the
// task subnets, traffic from that network still passes this check. Nested VXLAN frames are dropped, because they could
// name any node as the sender.
func antiSpoofing(f family, n Names) []Rule {
	rules := append(slices.Concat(dropFramesFromBridges(f, n), acceptSignals(f, n)),
		rule(f.nft, "drop spoofed source from task", iif(n.Tasks), noReturnRoute(), counter(), verdict(expr.VerdictDrop)),
		rule(f.nft, "drop task source from outside", n.notFromNodes(), iifNot(n.Tasks), []expr.Any{f.addr(false, 0), in(Subnets, false)},
			noReturnRoute(), counter(), verdict(expr.VerdictDrop)),
		rule(f.nft, "drop nested VXLAN", n.fromNodes(), toPort(n.VXLANPort), toLocal(), counter(), verdict(expr.VerdictDrop)),
		rule(f.nft, "do not track VXLAN", toPort(n.VXLANPort), toLocal(),
			[]expr.Any{f.addr(false, 0), in(Peers, false), &expr.Notrack{}}),
		dropPlainText(f, n),
	)
	if f.nft == nftables.TableFamilyIPv6 {
		return rules // IPv6 has no route_localnet: the kernel drops ::1 from outside
	}
	for sender, from := range senders(n) {
		rules = append(rules,
			rule(f.nft, "drop loopback destination from "+sender, f.inPrefix(true, loopback4()), from, counter(), verdict(expr.VerdictDrop)),
			rule(f.nft, "drop loopback source from "+sender, f.inPrefix(false, loopback4()), from, counter(), verdict(expr.VerdictDrop)))
	}
	return append(rules, dropReflected(f, n))
}

// untracked exempts outgoing VXLAN frames from connection tracking; antiSpoofing does the same for incoming frames.
// Otherwise each inner connection would add two more conntrack entries, each with its own source port and no reply. The
// conntrack table of a busy node would fill three times as fast.
func untracked(f family, n Names) []Rule {
	return []Rule{encryptedEgress(f, n), rule(f.nft, "do not track VXLAN", toPort(n.VXLANPort),
		[]expr.Any{f.addr(true, 0), in(Peers, false), &expr.Notrack{}})}
}

func publish(f family, n Names) []Rule {
	ports := rule(f.nft, "published ports", f.notToLoopback(), toLocal(), port(), []expr.Any{jumpTo(Ports)})
	fromTasks := iif(n.Tasks)
	return slices.Concat([]Rule{dropShielded(f)}, rejectStale(f, n), serveProxyRelay(f, n),
		[]Rule{translateProbe(f), relayPorts(f, n.notFromNodes(), f.notToLoopback()), ports}, redirectPodsToRelay(f, n), translatePublic(f, n),
		[]Rule{relayVirtual(f, n)}, publishVirtualPorts(f, fromTasks), publishVirtual(f, fromTasks), rejectUnassigned(f, n),
		publishVirtualPorts(f, n.fromNodes()), publishVirtual(f, n.fromNodes()), []Rule{resetUnassigned(f, n)})
}

// rejectUnassigned rejects packets from tasks to an unassigned cluster address. The kernel's routes would also report
// the address as unreachable, but the kernel rate-limits those ICMP messages, so some clients would hang. These rules
// use TCP resets, which are not rate-limited.
func rejectUnassigned(f family, n Names) []Rule {
	return rejectNoEndpoint(f, iif(n.Tasks), toUnassigned(f))
}

// toUnassigned matches packets to a cluster address that has no route.
func toUnassigned(f family) []expr.Any {
	return []expr.Any{
		f.addr(true, 0), in(Subnets, false),
		&expr.Fib{Register: reg(0), FlagDADDR: true, ResultOIF: true}, match(expr.CmpOpEq, native(0)),
	}
}

// publishLocal is like publish, but for the node's own processes. ::1 is excluded: the kernel does not send packets
// from ::1 to another interface, so the connection would hang. The untranslated connection is refused instead, and
// clients of localhost fall back to 127.0.0.1.
func publishLocal(f family, n Names) []Rule {
	ports := rule(f.nft, "published ports, local client", notLoopback(f), toLocal(), port(), []expr.Any{jumpTo(Ports)})
	return slices.Concat(serveHostPods(f, n), relayProxy(f, n), []Rule{relayPorts(f, notLoopback(f)), ports})
}

// notLoopback matches all destinations except ::1.
func notLoopback(f family) []expr.Any {
	if f.nft != nftables.TableFamilyIPv6 {
		return nil
	}
	return []expr.Any{f.addr(true, 0), match(expr.CmpOpNeq, netip.IPv6Loopback().AsSlice())}
}

// input drops VXLAN frames from unknown senders or with another node's identity. It immediately rejects connections to
// a published port that has no endpoint, so that they do not reach a host service on the same port. It drops packets
// that should have been translated but were not; see dropUntranslated. All remaining traffic is addressed to the node
// itself, and is blocked if it comes from a task.
func input(f family, n Names) []Rule {
	rules := append(dropOutOfWindow(f, n), dropUntranslated(f)...)
	rules = append(rules, encryptedIngress(f, n))
	for _, vni := range []uint32{n.VNI, n.EncryptedVNI} {
		rules = append(rules, rule(f.nft, "drop VXLAN with spoofed source MAC", framesOf(n, vni), f.wrongSourceMAC(),
			counter(), verdict(expr.VerdictDrop)))
	}
	rules = append(rules, dropStrayFrames(f, n)...)
	rules = append(rules, rejectNoEndpoint(f, ctAny(expr.CtKeySTATE, ctNew), port(), []expr.Any{in(Empty, false)})...)
	rules = append(rules, protectTunnelAddr(f, n)...)
	rules = append(rules, acceptPodsAtRelay(f, n)...)
	return append(rules, protectHost(f, n)...)
}

// rejectNoEndpoint rejects matching packets that have no endpoint, as a host does for a closed
// port.
func rejectNoEndpoint(f family, matches ...[]expr.Any) []Rule {
	return reject(f, "no endpoint", matches...)
}

// reject rejects matching packets as a host does for a closed port.
func reject(f family, purpose string, matches ...[]expr.Any) []Rule {
	which := slices.Concat(matches...)
	return []Rule{
		rule(f.nft, purpose, l4proto(unix.IPPROTO_TCP), which, []expr.Any{&expr.Reject{Type: tcpReset}}),
		rule(f.nft, purpose, which, []expr.Any{&expr.Reject{Type: icmpReject, Code: f.icmpPort}}),
	}
}

// dropUntranslated drops the first packet of a connection to a published port if it reaches the node itself without
// DNAT. This happens when the packet races with a ruleset change. The kernel evaluates the rules of the generation in
// which the packet arrived, but repeats a set lookup in the new generation if the set changes meanwhile. The lookup may
// then return a new balancer, which has no rules in the older generation. Dropping the packet makes the client
// retransmit it. Otherwise the node would reject the connection.
func dropUntranslated(f family) (rules []Rule) {
	for _, called := range calledPorts(f) {
		rules = append(rules, rule(f.nft, "drop untranslated packet during update", ctAny(expr.CtKeySTATE, ctNew), notLoopback(f), called,
			counter(), verdict(expr.VerdictDrop)))
	}
	return rules
}

// dropOutOfWindow drops packets that belong to a task's connection but reach the node itself untranslated;
// see dropInvalid. Segments to a published port are not dropped if they have FIN, SYN or RST set, so a
// client that closes an untracked connection still gets the usual reset. With NoPickup, conntrack also
// classifies mid-stream packets of untracked connections as invalid. Those packets must get the reset too,
// so the rules for published ports are then omitted.
func dropOutOfWindow(f family, n Names) []Rule {
	rules := dropInvalid(f, n)
	if n.NoPickup {
		return rules
	}
	const finSynRst = 1 | 1<<1 | 1<<2
	for _, called := range calledPorts(f) {
		rules = append(rules, rule(f.nft, "drop invalid TCP to published port", ctAny(expr.CtKeySTATE, ctInvalid),
			tcpWithout(finSynRst), called, counter(), verdict(expr.VerdictDrop)))
	}
	return rules
}

// dropInvalid drops packets from tasks and other nodes that conntrack classifies as invalid, such as an old segment
// that arrives late. Such a packet is not translated, so the receiver would not recognize it and would reset the
// connection.
func dropInvalid(f family, n Names) (rules []Rule) {
	for sender, from := range senders(n) {
		rules = append(rules, rule(f.nft, "drop invalid TCP from "+sender, ctAny(expr.CtKeySTATE, ctInvalid),
			from, l4proto(unix.IPPROTO_TCP), counter(), verdict(expr.VerdictDrop)))
	}
	return rules
}

// outbound applies source NAT in two cases. In the first, the reply to a client would not return through this node. In
// the second, a task connects to an external host, which has no route to task addresses.
func outbound(f family, n Names) []Rule {
	rules := translateHostClient(f, n)
	if f.nft == nftables.TableFamilyIPv4 {
		rules = append(rules,
			rule(f.nft, "masquerade localhost to local task", oif(n.Tasks), f.inPrefix(false, loopback4()), masquerade()),
			rule(f.nft, "masquerade localhost to remote task", oif(n.Overlay), f.inPrefix(false, loopback4()), masquerade()))
	}
	return append(rules,
		// Use the VIP as the source, because it is in the task's network. A reply to an address outside that
		// network would take a different route; see tasknet.Routes.
		rule(f.nft, "hairpin SNAT to the task's own VIP", oif(n.Tasks), f.pair(), []expr.Any{
			pick(Itself), &expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.nft), RegAddrMin: reg(0)},
		}),
		rule(f.nft, "masquerade hairpin traffic", f.pair(), []expr.Any{in(Hairpin, false)}, masquerade()),
		translateUnknownClients(f, n),
		// A relayed connection to a VIP keeps its source, so that network policies apply.
		rule(f.nft, "keep source within a network", n.toNodes(), f.pair(), []expr.Any{in(Together, false)}, verdict(expr.VerdictAccept)),
		// Masquerade a connection that comes from another node's task and goes on to a remote task. The
		// receiving node accepts a task's source address only from the node that runs that task.
		rule(f.nft, "masquerade transit between remote tasks", n.toNodes(), ctAny(expr.CtKeySTATUS, ctDNAT), []expr.Any{
			&expr.Ct{Key: expr.CtKeyMARK, Register: reg(0)},
			and(n.MarkTagMask),
			match(expr.CmpOpEq, native(n.MarkTag)),
			f.addr(false, 0), in(Subnets, false),
		}, masquerade()),
		rule(f.nft, "masquerade to outside endpoint", ctAny(expr.CtKeySTATUS, ctDNAT), f.toOutside(), masquerade()),
		rule(f.nft, "masquerade task egress", oifNot(n.Tasks), n.notToNodes(),
			[]expr.Any{f.addr(false, 0), in(Subnets, false)}, masquerade()))
}

// shards is the number of round-robin counters per endpoint count. With a single counter, two ports
// used alternately would each reach only every second endpoint.
const shards = 64

func balancerName(endpoints int, published uint16) string {
	return fmt.Sprintf("d%d_%d", firstCount(endpoints), published%shards)
}

// balancer spreads connections evenly over the endpoints of a port.
func balancer(f family, endpoints int) *Chain { return &Chain{Rules: roundRobin(f, endpoints, 0)} }
