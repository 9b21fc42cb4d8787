package probe

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/hostfw"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/ruleset"
	"github.com/muster/muster/internal/host/sysctl"
)

// Packets are processed during the system call that sends them, unless the kernel defers them to another CPU. Packets
// that have not arrived are sent again, up to traceAttempts times.
const (
	traceAttempts = 3
	traceDelay    = 100 * time.Millisecond
)

// testPacket is the first packet of a flow along a path. Its source port identifies it.
type testPacket struct {
	path
	protocol byte
	port     uint16
}

// loss is a test packet and the chains that may have dropped it.
type loss struct {
	testPacket
	chains []hostfw.Chain
}

func (l loss) isUnexplained() bool { return len(l.chains) == 0 }

// checkpoint is a position in netfilter at which passing test packets are recorded.
type checkpoint struct {
	hook     hostfw.Hook
	priority int32
}

// exit is the checkpoint after all forwarding decisions. It drops the test packets, so that none leaves the node.
func exit() checkpoint { return checkpoint{unix.NF_INET_POST_ROUTING, math.MinInt32 + 1} }

// stray is the checkpoint just before exit. It records and drops only the packets that match [service.strayMatch].
func stray() checkpoint { return checkpoint{unix.NF_INET_POST_ROUTING, math.MinInt32} }

// local drops the test packets that were redirected to the host, before they create a conntrack entry.
func local() checkpoint { return checkpoint{unix.NF_INET_LOCAL_IN, math.MinInt32} }

func around(c hostfw.Chain) (before, after checkpoint) {
	return checkpoint{c.Hook, max(c.Priority, math.MinInt32+1) - 1}, checkpoint{c.Hook, min(c.Priority, math.MaxInt32-1) + 1}
}

// trace sends a TCP and a UDP packet along each path, and returns the packets that are dropped by one of the chains. A
// packet that is lost elsewhere proves nothing about the firewalls, and is returned only if it belongs to a service.
func (r rig) trace(k *kernel.Handle, paths []path, chains []hostfw.Chain) (losses []loss, err error) {
	defer func() { err = errors.Join(err, k.DeleteLink(r.inner)) }()
	if err := r.plug(k, slices.ContainsFunc(paths, func(p path) bool { return p.from.Is6() })); err != nil {
		return nil, err
	}
	for _, v6 := range []bool{false, true} {
		var packets []testPacket
		for _, p := range paths {
			for _, protocol := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
				if p.from.Is6() == v6 && (p.service == nil || p.service.protocol == protocol) {
					packets = append(packets, testPacket{p, protocol, sourcePort + 1 + uint16(len(packets))})
				}
			}
		}
		applicable := slices.DeleteFunc(slices.Clone(chains), func(c hostfw.Chain) bool { return !c.Sees(v6) })
		if len(packets) == 0 || len(applicable) == 0 {
			continue
		}
		passed, err := r.observe(v6, packets, applicable)
		if err != nil {
			return nil, err
		}
		losses = append(losses, attribute(packets, applicable, passed)...)
	}
	return losses, nil
}

// attribute assigns lost packets to chains. A chain is suspected if a packet passed the checkpoint before the chain,
// but not the checkpoint after it. Several chains are suspected if they have the same priority. If some of them drop by
// default, only those chains are reported.
func attribute(packets []testPacket, chains []hostfw.Chain, passed map[checkpoint][]uint16) (losses []loss) {
	for _, p := range packets {
		suspects := slices.DeleteFunc(slices.Clone(chains), func(c hostfw.Chain) bool {
			before, after := around(c)
			return c.IsNAT || !slices.Contains(passed[before], p.port) || slices.Contains(passed[after], p.port)
		})
		if slices.ContainsFunc(suspects, func(c hostfw.Chain) bool { return c.Drops }) {
			suspects = slices.DeleteFunc(suspects, func(c hostfw.Chain) bool { return !c.Drops })
		}
		if len(suspects) > 0 || p.isMisdelivered(passed) {
			losses = append(losses, loss{p, suspects})
		}
	}
	return losses
}

// plug creates the veth pair and its routes. It replaces the pair of an interrupted probe.
func (r rig) plug(k *kernel.Handle, ipv6 bool) error {
	if err := k.DeleteLink(r.inner); err != nil {
		return err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.HardwareAddr = r.inner, innerMAC().HardwareAddr()
	if err := k.Netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: r.outer, PeerHardwareAddr: outerMAC().HardwareAddr()}); err != nil {
		return fmt.Errorf("add veth %s: %w", r.inner, err)
	}
	for device, offsets := range map[string][]byte{r.inner: {container, peerContainer}, r.outer: {client}} {
		link, err := k.Netlink.LinkByName(device)
		if err != nil {
			return fmt.Errorf("look up veth %s: %w", device, err)
		}
		v6 := "net/ipv6/conf/" + device + "/"
		err = sysctl.Write("net/ipv4/conf/"+device+"/forwarding", "1")
		if k.IPv6 {
			err = errors.Join(err, sysctl.Write(v6+"addr_gen_mode", "1"), sysctl.Write(v6+"disable_ipv6", "0"))
		}
		err = errors.Join(err, k.Netlink.LinkSetARPOff(link), k.Netlink.LinkSetUp(link))
		for _, offset := range offsets {
			for _, is6 := range slices.Compact([]bool{false, ipv6}) {
				err = errors.Join(err, k.Netlink.RouteReplace(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: cidr.IPNet(cidr.Host(r.addr(offset, is6)))}))
			}
		}
		if err != nil {
			return fmt.Errorf("configure veth %s: %w", device, err)
		}
	}
	return nil
}

// observe sends packets of one family, and returns the ports of those that passed each checkpoint.
func (r rig) observe(v6 bool, packets []testPacket, chains []hostfw.Chain) (passed map[checkpoint][]uint16, err error) {
	id := ruleset.ID{Family: nftables.TableFamilyIPv4, Name: r.table}
	if v6 {
		id.Family = nftables.TableFamilyIPv6
	}
	table, sets := r.observer(id, packets, chains)
	defer func() { err = errors.Join(err, ruleset.Remove(id)) }()
	if err := errors.Join(ruleset.Remove(id), ruleset.Apply(ruleset.Diff(nil, table), table)); err != nil {
		return nil, err
	}
	for attempt := range traceAttempts {
		for _, p := range packets {
			if slices.Contains(passed[exit()], p.port) {
				continue
			}
			to := netip.AddrPortFrom(p.to, sourcePort)
			if p.service != nil {
				to = p.service.called
			} else if p.published {
				to = netip.AddrPortFrom(r.addr(publishedAddr, v6), sourcePort)
			}
			if err := p.sender.send(firstPacket(p.protocol, netip.AddrPortFrom(p.from, p.port), to)); err != nil {
				return nil, fmt.Errorf("send a packet %s: %w", p.name, err)
			}
		}
		<-time.After(time.Duration(attempt) * traceDelay)
		if passed, err = readCheckpoints(id, sets); err != nil || len(passed[exit()]) == len(packets) {
			break
		}
	}
	return passed, err
}

// observer returns a table that applies DNAT to the test packets of published paths. At each checkpoint, the table
// records each packet's source port in a set. The sets result has the names of these sets.
func (r rig) observer(id ruleset.ID, packets []testPacket, chains []hostfw.Chain) (t *ruleset.Table, sets map[checkpoint]string) {
	v6 := id.Family == nftables.TableFamilyIPv6
	t = &ruleset.Table{ID: id, Chains: make(map[string]*ruleset.Chain), Sets: make(map[string]*ruleset.Set)}
	points := map[checkpoint]bool{exit(): true, stray(): true, local(): true}
	for _, c := range chains {
		before, after := around(c)
		points[before], points[after] = true, true
	}
	sets = make(map[checkpoint]string)
	for point := range points {
		name := fmt.Sprint("passed", len(sets))
		record := []expr.Any{&expr.Dynset{SrcRegKey: 1, SetName: name, Operation: unix.NFT_DYNSET_OP_ADD}} // hasSourcePort has loaded the key
		if point == exit() || point == stray() || point == local() {
			record = append(record, &expr.Verdict{Kind: expr.VerdictDrop})
		}
		chain := &ruleset.Chain{Type: nftables.ChainTypeFilter, Hook: new(nftables.ChainHook(point.hook)), Priority: new(nftables.ChainPriority(point.priority))}
		for _, match := range r.matchesAt(point, packets, v6) {
			chain.Rules = append(chain.Rules, ruleset.Rule{Tag: "test packets", Exprs: slices.Concat(match, hasSourcePort(expr.CmpOpGt, sourcePort), record)})
		}
		sets[point], t.Chains[name] = name, chain
		t.Sets[name] = &ruleset.Set{Spec: nftables.Set{Name: name, KeyType: nftables.TypeInetService, Dynamic: true}}
	}
	publish := &ruleset.Chain{Type: nftables.ChainTypeNAT, Hook: nftables.ChainHookPrerouting, Priority: new(*nftables.ChainPriorityNATDest - 1)}
	for _, p := range packets {
		if p.published {
			target := cmp.Or(p.service, &service{target: sourcePort}).target
			dnat := []expr.Any{
				&expr.Immediate{Register: 1, Data: p.to.AsSlice()}, &expr.Immediate{Register: 2, Data: binary.BigEndian.AppendUint16(nil, target)},
				&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(id.Family), RegAddrMin: 1, RegProtoMin: 2},
			}
			publish.Rules = append(publish.Rules, ruleset.Rule{Tag: p.name, Exprs: slices.Concat(hasAddr(false, p.from), hasSourcePort(expr.CmpOpEq, p.port), dnat)})
		}
	}
	t.Chains["publish"] = publish
	return t, sets
}

// matchesAt returns the alternative conditions under which a checkpoint records a packet.
func (r rig) matchesAt(point checkpoint, packets []testPacket, v6 bool) (matches [][]expr.Any) {
	if point != stray() {
		// Only test packets have these addresses, and every test packet has one of them.
		return [][]expr.Any{hasAddr(false, r.addr(container, v6)), hasAddr(false, r.addr(client, v6)), hasAddr(true, r.addr(client, v6))}
	}
	for _, p := range packets {
		if p.service != nil {
			matches = append(matches, slices.Concat(hasAddr(false, p.from), hasSourcePort(expr.CmpOpEq, p.port), p.service.strayMatch()))
		}
	}
	return matches
}

func readCheckpoints(id ruleset.ID, sets map[checkpoint]string) (map[checkpoint][]uint16, error) {
	t, err := ruleset.Read(id)
	if t == nil {
		return nil, errors.Join(err, fmt.Errorf("cannot read nftables table %s", id.Name))
	}
	passed := make(map[checkpoint][]uint16)
	for point, name := range sets {
		if t.Sets[name] == nil {
			return nil, fmt.Errorf("another program changed nftables table %s", id.Name)
		}
		for e := range t.Sets[name].Elements {
			passed[point] = append(passed[point], binary.BigEndian.Uint16([]byte(e.Key)))
		}
	}
	return passed, nil
}

// hasAddr matches the source or destination address.
func hasAddr(dst bool, a netip.Addr) []expr.Any {
	load := &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 12, Len: 4}
	if a.Is6() {
		load.Offset, load.Len = 8, 16
	}
	if dst {
		load.Offset += load.Len
	}
	return []expr.Any{load, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: a.AsSlice()}}
}

func hasSourcePort(op expr.CmpOp, port uint16) []expr.Any {
	load := &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Len: 2}
	return []expr.Any{load, &expr.Cmp{Op: op, Register: 1, Data: binary.BigEndian.AppendUint16(nil, port)}}
}
