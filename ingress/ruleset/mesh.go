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

// Names are what the rules need to know of the node's other kernel state.
type Names struct {
	Overlay      string // the VXLAN device by which published ports lead to other nodes
	OverlayGroup uint32 // device group of all VXLAN devices
	Wireguard    string // the device by which encrypted frames go
	Tasks        string // the host ends of tasks' veths, with a trailing *
	MarkTag      uint32 // what the marks of ingress nodes have in common
	MarkTagMask  uint32 // the bits of MarkTag; the others tell the nodes apart
	// HostAccessGroup is the device group of those tasks' veths that may call the node
	// itself; not 0, which all others have.
	HostAccessGroup uint32
	// VNI is the VXLAN network identifier of plain frames, EncryptedVNI that of those
	// within WireGuard; 24 bits.
	VNI, EncryptedVNI uint32
	VXLANPort         uint16
	// NoPickup says that the middle of a connection which the kernel does not
	// know is invalid, and not new (net.netfilter.nf_conntrack_tcp_loose is 0).
	NoPickup bool
}

// fromNodes and toNodes match what comes and goes by the VXLAN devices.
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

// senders are those whose packets are looked at more closely: tasks here, then other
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
	Empty            = "empty"             // protocol . published port of those with no endpoint
	PortAddresses    = "port_addresses"    // protocol . published port . address, of a port that not all addresses of the node answer on, or not everybody
	PortClients      = "port_clients"      // protocol . published port . client, of the same ports
	Virtual          = "virtual"           // a service's own address → jump to the balancer for its endpoint count
	VirtualEndpoints = "virtual_endpoints" // a service's own address . slot → task address
	Together         = "together"          // source . destination, when both are of one network
	Guarded          = "guarded"           // task here that not everybody in its network may call → jump to who may
	Callers          = "callers"           // such a task . caller . protocol . port; 0 . 0 for all ports
	Confined         = "confined"          // addresses of tasks here that lead to no place outside
	Targets          = "targets"           // address . protocol . port on which tasks here answer published ports
	Homes            = "homes"             // MAC of a node's VXLAN device . address of a task there, or its own
	Machines         = "machines"          // address of another node itself → the node's mark
	Origin           = "origin"            // MAC of a node's VXLAN device → mark
	Peers            = "peers"             // data-path addresses that may send VXLAN frames
	Subnets          = "subnets"           // where task addresses come from
	Encrypted        = "encrypted"         // those of encrypted networks, where there are others
	Hairpin          = "hairpin"           // client address . task address, when both are on one node
	Itself           = "itself"            // task address . the same → its service's own address
)

// New returns the table of a mesh with empty sets, which no packet meets before
// [Table.Hook].
func New(fam nftables.TableFamily) *Table {
	t := &Table{ID: ID{Family: fam, Name: Mesh}, Chains: make(map[string]*Chain), Sets: make(map[string]*Set)}
	t.addSets(familyOf(fam))
	return t
}

// Hook adds the chains that every packet meets, and returns t. Their rules ask
// first what is cheap to tell and true of few, and last for the name of a device.
func (t *Table) Hook(n Names) *Table {
	f := familyOf(t.Family)
	hook := func(name string, typ nftables.ChainType, h *nftables.ChainHook, prio *nftables.ChainPriority, rules ...Rule) {
		t.Chains[name] = &Chain{Type: typ, Hook: h, Priority: prio, Rules: rules}
	}
	hook("guard", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, nftables.ChainPriorityRaw, guard(f, n)...)
	hook("untracked", nftables.ChainTypeFilter, nftables.ChainHookOutput, nftables.ChainPriorityRaw, untracked(f, n)...)
	hook("remember", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, nftables.ChainPriorityMangle, remember(f, n)...)
	hook("publish", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest, publish(f, n)...)
	hook("publish_local", nftables.ChainTypeNAT, nftables.ChainHookOutput, nftables.ChainPriorityNATDest, publishLocal(f)...)
	hook("input", nftables.ChainTypeFilter, nftables.ChainHookInput, nftables.ChainPriorityFilter, input(f, n)...)
	hook("forward", nftables.ChainTypeFilter, nftables.ChainHookForward, nftables.ChainPriorityFilter, forward(f, n)...)
	hook("forget", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, nftables.ChainPriorityMangle, forget(f, n)...)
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
	for _, s := range []nftables.Set{
		{Name: Ports, KeyType: port, Concatenation: true, IsMap: true, DataType: nftables.TypeVerdict},
		{Name: Endpoints, KeyType: slot, Concatenation: true, IsMap: true, DataType: endpoint},
		{Name: Empty, KeyType: port, Concatenation: true},
		{Name: PortAddresses, KeyType: limit, Concatenation: true, Interval: true},
		{Name: PortClients, KeyType: limit, Concatenation: true, Interval: true},
		{Name: Virtual, KeyType: f.addrType, IsMap: true, DataType: nftables.TypeVerdict},
		{Name: VirtualEndpoints, KeyType: virtualSlot, Concatenation: true, IsMap: true, DataType: f.addrType},
		{Name: Together, KeyType: pair, Concatenation: true, Interval: true},
		{Name: Guarded, KeyType: f.addrType, IsMap: true, DataType: nftables.TypeVerdict},
		{Name: Callers, KeyType: caller, Concatenation: true, Interval: true},
		{Name: Confined, KeyType: f.addrType},
		{Name: Targets, KeyType: target, Concatenation: true},
		{Name: Homes, KeyType: home, Concatenation: true},
		{Name: Machines, KeyType: f.addrType, IsMap: true, DataType: nftables.TypeMark},
		{Name: Origin, KeyType: nftables.TypeEtherAddr, IsMap: true, DataType: nftables.TypeMark},
		{Name: Peers, KeyType: f.addrType},
		{Name: Subnets, KeyType: f.addrType, Interval: true},
		{Name: Encrypted, KeyType: f.addrType, Interval: true},
		{Name: Hairpin, KeyType: pair, Concatenation: true},
		{Name: Itself, KeyType: pair, Concatenation: true, IsMap: true, DataType: f.addrType},
	} {
		s.KeyByteOrder = binaryutil.BigEndian
		t.Sets[s.Name] = &Set{Spec: s, Elements: make(map[Element]string)}
	}
}

// guard keeps tasks and peers away from the node's loopback addresses, which
// route_localnet on their devices would open to them. It runs before
// conntrack rewrites replies, so that the answers to a process that called
// 127.0.0.1 are not yet addressed to it here.
//
// It also drops what a task sends from an address that does not lead back to
// its own device: services trust the address of their client. The same goes for a
// task's address from outside, which conntrack would take for part of that task's
// connections; a machine whose own network overlaps with the tasks' still hears it.
// A frame within a frame could name any node as its sender.
func guard(f family, n Names) []Rule {
	noWayBack := []expr.Any{
		&expr.Fib{Register: reg(0), FlagSADDR: true, FlagIIF: true, ResultOIF: true},
		match(expr.CmpOpEq, native(0)),
	}
	rules := []Rule{
		rule(f.nft, "tasks do not forge addresses", iif(n.Tasks), noWayBack, counter(), verdict(expr.VerdictDrop)),
		rule(f.nft, "tasks are not outside", n.notFromNodes(), iifNot(n.Tasks), []expr.Any{f.addr(false, 0), in(Subnets, false)},
			noWayBack, counter(), verdict(expr.VerdictDrop)),
		rule(f.nft, "frames do not come in frames", n.fromNodes(), toPort(n.VXLANPort), toLocal(), counter(), verdict(expr.VerdictDrop)),
		rule(f.nft, "frames are not tracked", toPort(n.VXLANPort), toLocal(),
			[]expr.Any{f.addr(false, 0), in(Peers, false), &expr.Notrack{}}),
		plainText(f, n),
	}
	if f.nft == nftables.TableFamilyIPv6 {
		return rules // IPv6 has no route_localnet: the kernel drops ::1 from outside
	}
	loopback := netip.MustParsePrefix("127.0.0.0/8")
	for who, from := range senders(n) {
		rules = append(rules,
			rule(f.nft, "loopback is not for "+who, f.inPrefix(true, loopback), from, counter(), verdict(expr.VerdictDrop)),
			rule(f.nft, "loopback is not from "+who, f.inPrefix(false, loopback), from, counter(), verdict(expr.VerdictDrop)))
	}
	return rules
}

// untracked keeps frames to other nodes, and guard those from them, out of
// connection tracking: for each connection within them they are two more, from
// another port each and without a reply, and the table of a node with many would
// be full three times as soon.
func untracked(f family, n Names) []Rule {
	return []Rule{encryptedLeave(f, n), rule(f.nft, "frames are not tracked", toPort(n.VXLANPort),
		[]expr.Any{f.addr(true, 0), in(Peers, false), &expr.Notrack{}})}
}

// remember notes by which node a connection came in, or is to leave because a
// task calls that node itself, and marks what tasks send on it so that policy
// routing takes that way. An address that is this node's too is its own.
func remember(f family, n Names) []Rule {
	noteMark := &expr.Ct{Key: expr.CtKeyMARK, SourceRegister: true, Register: reg(0)}
	return []Rule{
		rule(f.nft, "note the ingress node", ctAny(expr.CtKeySTATE, ctNew), iif(n.Overlay), []expr.Any{
			sourceMAC(), pick(Origin), noteMark,
		}),
		rule(f.nft, "note the node that a task calls", ctAny(expr.CtKeySTATE, ctNew), iif(n.Tasks), []expr.Any{
			f.addr(true, 0), pick(Machines),
			&expr.Fib{Register: reg(1), ResultADDRTYPE: true, FlagDADDR: true},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: reg(1), Data: native(typeLocal)},
			noteMark,
		}),
		rule(f.nft, "go by the node noted", iif(n.Tasks), []expr.Any{
			&expr.Ct{Key: expr.CtKeyMARK, Register: reg(0)},
			and(n.MarkTagMask),
			match(expr.CmpOpEq, native(n.MarkTag)),
			&expr.Ct{Key: expr.CtKeyMARK, Register: reg(0)},
			&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg(0)},
		}),
	}
}

// forget clears the mark once it has chosen the route: the outer packet would
// inherit it and be routed into the tunnel again.
func forget(f family, n Names) []Rule {
	return []Rule{rule(f.nft, "the outer packet has no mark", []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: reg(0)},
		and(n.MarkTagMask),
		match(expr.CmpOpEq, native(n.MarkTag)),
	}, oif(n.Overlay), []expr.Any{
		&expr.Immediate{Register: reg(0), Data: native(0)},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg(0)},
	})}
}

func publish(f family, n Names) []Rule {
	ports := rule(f.nft, "published ports", toLocal(), port(), []expr.Any{jumpTo(Ports)})
	return slices.Concat([]Rule{ports}, publishVirtual(f, n), nobody(f, n))
}

// nobody refuses what tasks send to an address of the cluster's that nobody has.
// Without it the kernel says so by its routes, but only now and then, and callers
// wait in vain: it limits messages of ICMP, though not resets.
func nobody(f family, n Names) []Rule {
	return refuse(f, iif(n.Tasks), []expr.Any{f.addr(true, 0), in(Subnets, false)}, []expr.Any{
		&expr.Fib{Register: reg(0), FlagDADDR: true, ResultOIF: true}, match(expr.CmpOpEq, native(0)),
	})
}

// publishLocal is publish for the node's own processes. ::1 is left out: the
// kernel sends nothing from ::1 to another interface, so the connection would
// hang; refused, clients of localhost go on to 127.0.0.1.
func publishLocal(f family) []Rule {
	return []Rule{rule(f.nft, "published ports, from this node", notLoopback(f), toLocal(), port(), []expr.Any{jumpTo(Ports)})}
}

// notLoopback matches all but ::1.
func notLoopback(f family) []expr.Any {
	if f.nft != nftables.TableFamilyIPv6 {
		return nil
	}
	return []expr.Any{f.addr(true, 0), match(expr.CmpOpNeq, netip.IPv6Loopback().AsSlice())}
}

// input refuses VXLAN frames of strangers and in another node's name, and at once
// what is published but has no endpoint; an unpublished service of the host on that
// port stays out of sight. What was to be translated and was not is dropped, see
// missed. All else is the node's own, which tasks do not reach.
func input(f family, n Names) []Rule {
	rules := append(outOfWindow(f, n), missed(f)...)
	rules = append(rules, encryptedCome(f, n))
	for _, vni := range []uint32{n.VNI, n.EncryptedVNI} {
		rules = append(rules, rule(f.nft, "frames come from the node that they name", framesOf(n, vni), f.misnamed(),
			counter(), verdict(expr.VerdictDrop)))
	}
	rules = append(rules, refuse(f, ctAny(expr.CtKeySTATE, ctNew), port(), []expr.Any{in(Empty, false)})...)
	return append(rules, shielded(f, n)...)
}

// refuse answers what matches, and finds no endpoint, as a machine does on which
// nobody listens.
func refuse(f family, matches ...[]expr.Any) []Rule {
	const why = "no endpoint"
	which := slices.Concat(matches...)
	return []Rule{
		rule(f.nft, why, l4proto(unix.IPPROTO_TCP), which, []expr.Any{&expr.Reject{Type: tcpReset}}),
		rule(f.nft, why, which, []expr.Any{&expr.Reject{Type: icmpReject, Code: f.icmpPort}}),
	}
}

// missed drops what begins a connection to a published port and has come to the
// node itself. The kernel walks the rules of the generation in which a packet
// came, but looks into a set again when that changes meanwhile: it may find a
// balancer that has no rules in the older generation. The client sends the packet
// again, whereas the node would refuse it.
func missed(f family) (rules []Rule) {
	for _, called := range calledPorts(f) {
		rules = append(rules, rule(f.nft, "a change overtook it", ctAny(expr.CtKeySTATE, ctNew), notLoopback(f), called,
			counter(), verdict(expr.VerdictDrop)))
	}
	return rules
}

// outOfWindow drops, of what reaches the node itself, what belongs to a
// connection of a task but was not translated, see invalid. A client that ends a
// connection which nobody knows any more is told so as ever; where the middle of
// one is invalid too, it is told by these.
func outOfWindow(f family, n Names) []Rule {
	rules := invalid(f, n)
	if n.NoPickup {
		return rules
	}
	const finSynRst = 1 | 1<<1 | 1<<2
	for _, called := range calledPorts(f) {
		rules = append(rules, rule(f.nft, "out of its connection's window, to a published port", ctAny(expr.CtKeySTATE, ctInvalid),
			tcpWithout(finSynRst), called, counter(), verdict(expr.VerdictDrop)))
	}
	return rules
}

// invalid drops what tasks and other nodes send that is of no connection to the
// kernel, such as an old segment that comes late. It is not translated, so
// whoever got it would not know it, and would reset the connection that it is of.
func invalid(f family, n Names) (rules []Rule) {
	for who, from := range senders(n) {
		rules = append(rules, rule(f.nft, "out of its connection's window, from "+who, ctAny(expr.CtKeySTATE, ctInvalid),
			from, l4proto(unix.IPPROTO_TCP), counter(), verdict(expr.VerdictDrop)))
	}
	return rules
}

// outbound replaces the client's address where a reply to it would not
// come back this way, and a task's address where nobody outside knows it.
func outbound(f family, n Names) []Rule {
	var rules []Rule
	if f.nft == nftables.TableFamilyIPv4 {
		loopback := netip.MustParsePrefix("127.0.0.0/8")
		rules = append(rules,
			rule(f.nft, "localhost to a task here", oif(n.Tasks), f.inPrefix(false, loopback), masquerade()),
			rule(f.nft, "localhost to a task elsewhere", oif(n.Overlay), f.inPrefix(false, loopback), masquerade()))
	}
	return append(rules,
		// By an address of its network: it would answer any other from elsewhere, see way.
		rule(f.nft, "a task and itself, by its service", oif(n.Tasks), f.pair(), []expr.Any{
			pick(Itself), &expr.NAT{Type: expr.NATTypeSourceNAT, Family: uint32(f.nft), RegAddrMin: reg(0)},
		}),
		rule(f.nft, "client and task on one node", f.pair(), []expr.Any{in(Hairpin, false)}, masquerade()),
		// A connection of another node's task that leads on: who gets it knows the task from there alone.
		rule(f.nft, "a task to a task elsewhere, through this node", n.toNodes(), ctAny(expr.CtKeySTATUS, ctDNAT), []expr.Any{
			&expr.Ct{Key: expr.CtKeyMARK, Register: reg(0)},
			and(n.MarkTagMask),
			match(expr.CmpOpEq, native(n.MarkTag)),
			f.addr(false, 0), in(Subnets, false),
		}, masquerade()),
		rule(f.nft, "tasks to the outside", oifNot(n.Tasks), n.notToNodes(),
			[]expr.Any{f.addr(false, 0), in(Subnets, false)}, masquerade()))
}

// shards is how many round-robin counters there are for each endpoint count.
// With one, two ports called in turns would each reach every second endpoint only.
const shards = 64

func balancerName(endpoints int, published uint16) string {
	return fmt.Sprintf("d%d_%d", endpoints, published%shards)
}

// balancer spreads connections evenly over the endpoints of a port.
func balancer(f family, endpoints int) *Chain { return &Chain{Rules: spread(f, endpoints, 0)} }
