package ruleset

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const (
	// Bridges is the name of the table for the node's bridge networks. It is independent of the other
	// tables, and exists without a cluster too.
	Bridges = "muster_bridges"
	// BridgeGroup is the device group of the bridges.
	BridgeGroup = 4791
)

// The sets of the table Bridges.
const (
	anyAddress = "ports"       // protocol . host port → container address . port
	oneAddress = "bound_ports" // host address . protocol . host port → container address . port
)

// Bridge is a bridge network in one address family.
type Bridge struct {
	Device string
	Subnet netip.Prefix
	// Internal denies all forwarding to and from other devices.
	Internal bool
	// Isolated denies traffic between the bridge's containers, except through published ports.
	Isolated bool
	// Masquerade gives outbound connections the host's address.
	Masquerade bool
}

// Forward is a published port of a container in a bridge network.
type Forward struct {
	Protocol byte
	// Host has the unspecified address if the port is published on all addresses of the family.
	Host, Target netip.AddrPort
}

// NewBridges returns the table Bridges of a family. All addresses must be of that family. Changing the published ports
// changes only set elements.
func NewBridges(fam nftables.TableFamily, bridges []Bridge, forwards []Forward) *Table {
	f := familyOf(fam)
	t := &Table{ID: ID{Family: fam, Name: Bridges}, Chains: make(map[string]*Chain), Sets: make(map[string]*Set)}
	for name, key := range map[string]nftables.SetDatatype{
		anyAddress: nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService),
		oneAddress: nftables.MustConcatSetType(f.addrType, nftables.TypeInetProto, nftables.TypeInetService),
	} {
		t.Sets[name] = &Set{Elements: make(map[Element]string), Spec: nftables.Set{
			Name: name, KeyType: key, KeyByteOrder: binaryutil.BigEndian, Concatenation: true,
			IsMap: true, DataType: nftables.MustConcatSetType(f.addrType, nftables.TypeInetService),
		}}
	}
	t.Sets[shielded] = &Set{Spec: shieldedSet(f), Elements: make(map[Element]string)}
	for _, p := range forwards {
		if key := portKey(p.Protocol, p.Host.Port()); p.Host.Addr().IsUnspecified() {
			t.put(anyAddress, key, endpointBytes(p.Target))
		} else {
			t.put(oneAddress, string(p.Host.Addr().AsSlice())+key, endpointBytes(p.Target))
		}
	}
	hook := func(name string, typ nftables.ChainType, h *nftables.ChainHook, prio *nftables.ChainPriority, rules []Rule) {
		t.Chains[name] = &Chain{Type: typ, Hook: h, Priority: prio, Rules: rules}
	}
	// If the cluster later publishes the same port, the cluster's port takes precedence. Cluster ports take precedence
	// over host processes in the same way.
	afterMesh := new(*nftables.ChainPriorityNATDest + 1)
	if fam == nftables.TableFamilyIPv4 {
		hook("guard", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, nftables.ChainPriorityRaw, guardLoopback(f))
	}
	hook("publish", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, afterMesh, append([]Rule{dropShielded(f)}, publishContainers(f, f.notToLoopback())...))
	hook("publish_local", nftables.ChainTypeNAT, nftables.ChainHookOutput, afterMesh, publishContainers(f, notLoopback(f)))
	hook("forward", nftables.ChainTypeFilter, nftables.ChainHookForward, nftables.ChainPriorityFilter, forwardBridges(f, bridges))
	hook("outbound", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, nftables.ChainPriorityNATSource, outboundBridges(f, bridges))
	return t
}

func fromBridges() []expr.Any { return ifgroup(expr.MetaKeyIIFGROUP, expr.CmpOpEq, BridgeGroup) }
func toBridges() []expr.Any   { return ifgroup(expr.MetaKeyOIFGROUP, expr.CmpOpEq, BridgeGroup) }

func loopback4() netip.Prefix { return netip.MustParsePrefix("127.0.0.0/8") }

// notToLoopback excludes loopback destinations. The kernel normally drops a packet from another host to a loopback
// address, but that check runs after DNAT, which would already have replaced the address.
func (f family) notToLoopback() []expr.Any {
	if f.nft == nftables.TableFamilyIPv6 {
		return notLoopback(f)
	}
	firstByte := &expr.Payload{DestRegister: reg(0), Base: expr.PayloadBaseNetworkHeader, Offset: f.srcOffset + f.addrLen, Len: 1}
	return []expr.Any{firstByte, match(expr.CmpOpNeq, []byte{127})}
}

// guardLoopback blocks containers from the host's loopback addresses. These addresses would otherwise be reachable,
// because route_localnet is enabled on the bridges. Replies to local clients pass, because at this point conntrack has
// not yet rewritten their addresses back to loopback.
func guardLoopback(f family) []Rule {
	return []Rule{
		rule(f.nft, "drop loopback destination from containers", f.inPrefix(true, loopback4()), fromBridges(), counter(), verdict(expr.VerdictDrop)),
		rule(f.nft, "drop loopback source from containers", f.inPrefix(false, loopback4()), fromBridges(), counter(), verdict(expr.VerdictDrop)),
	}
}

// publishContainers applies DNAT to connections to published ports. A packet must also match the conditions in the
// "only" argument.
func publishContainers(f family, only []expr.Any) []Rule {
	dnat := &expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(f.nft), RegAddrMin: reg(0), RegProtoMin: reg(f.portReg)}
	return []Rule{
		rule(f.nft, "DNAT ports bound to one address", only, toLocal(), f.target(), []expr.Any{pick(oneAddress), dnat}),
		rule(f.nft, "DNAT ports bound to all addresses", only, toLocal(), port(), []expr.Any{pick(anyAddress), dnat}),
	}
}

// forwardBridges isolates the bridges. With br_netfilter, these rules also see the traffic within a bridge.
func forwardBridges(f family, bridges []Bridge) []Rule {
	accept, drop := verdict(expr.VerdictAccept), verdict(expr.VerdictDrop)
	var within, internal []Rule
	for _, b := range bridges {
		if !b.Isolated {
			within = append(within, rule(f.nft, "accept same network", iif(b.Device), oif(b.Device), accept))
		}
		if b.Internal {
			internal = append(internal,
				rule(f.nft, "reject egress from internal network", iif(b.Device), f.prohibit()),
				rule(f.nft, "drop ingress to internal network", oif(b.Device), counter(), drop))
		}
	}
	return slices.Concat([]Rule{
		clampToRoute(f, slices.Concat(fromBridges(), ifgroup(expr.MetaKeyOIFGROUP, expr.CmpOpNeq, BridgeGroup))),
		rule(f.nft, "accept established", ctAny(expr.CtKeySTATE, ctEstablished|ctRelated), accept),
	}, within, internal, []Rule{
		// An out-of-window segment is not translated, so its receiver would reset the connection; see dropInvalid.
		rule(f.nft, "drop invalid TCP", ctAny(expr.CtKeySTATE, ctInvalid), fromBridges(), l4proto(unix.IPPROTO_TCP), counter(), drop),
		rule(f.nft, "accept DNAT", ctAny(expr.CtKeySTATUS, ctDNAT), accept),
		rule(f.nft, "isolate networks", fromBridges(), toBridges(), f.prohibit()),
		rule(f.nft, "drop unpublished inbound", toBridges(), counter(), drop),
	})
}

// outboundBridges applies source NAT if the reply would not return through the host.
func outboundBridges(f family, bridges []Bridge) (rules []Rule) {
	if f.nft == nftables.TableFamilyIPv4 {
		rules = append(rules, rule(f.nft, "masquerade localhost to container", toBridges(), f.inPrefix(false, loopback4()), masquerade()))
	}
	for _, b := range bridges {
		if b.Internal {
			continue
		}
		from := f.inPrefix(false, b.Subnet)
		rules = append(rules, rule(f.nft, "masquerade hairpin traffic", from, oif(b.Device), ctAny(expr.CtKeySTATUS, ctDNAT), masquerade()))
		if b.Masquerade {
			rules = append(rules, rule(f.nft, "masquerade container egress", from, oifNot(b.Device), masquerade()))
		}
	}
	return rules
}

// dropFramesFromBridges keeps containers in bridge networks out of the overlay. Other nodes trust a VXLAN frame whose
// source is a node's address. A container's frame could get such a source in two ways: this node masquerades the frame,
// or the container uses a node's address itself.
func dropFramesFromBridges(f family, n Names) (rules []Rule) {
	for _, dst := range []bool{true, false} {
		rules = append(rules, rule(f.nft, "drop VXLAN from containers", toPort(n.VXLANPort), fromBridges(),
			[]expr.Any{f.addr(dst, 0), in(Peers, false)}, counter(), verdict(expr.VerdictDrop)))
	}
	return rules
}

// denyBridgeEgress is in the cluster's table, so that the restriction ends when the node leaves the cluster.
func denyBridgeEgress(f family, n Names) []Rule {
	if !n.DenyEgress {
		return nil
	}
	return []Rule{rule(f.nft, "reject container egress", fromBridges(), ifgroup(expr.MetaKeyOIFGROUP, expr.CmpOpNeq, BridgeGroup), f.prohibit())}
}
