package ruleset

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/internal/reserved"
)

const (
	// calledSet contains the addresses of tasks that received a new flow within callMemory. The kernel fills the set as
	// packets pass, so drift checks ignore its elements.
	calledSet  = "called"
	callMemory = 2 * time.Hour
	// calledPortsSet is like calledSet, for the address . port of TCP connection attempts within portMemory.
	calledPortsSet = "called_ports"
	portMemory     = 5 * time.Second
	// ProxyUID is the user of the HTTP proxy.
	ProxyUID = 65534
	// ProxyMark marks the proxy user's connections to local tasks, which distinguishes them from health checks. It is
	// not a node's mark, so it does not affect routing.
	ProxyMark = 0x8000_2000
)

// NewCalls returns the table that records when the last flow to each task started. The tasks argument has the same
// meaning as Names.Tasks. Flows from the node itself count only if they use a published port or come from the HTTP
// proxy, because the node's other flows to tasks are health checks.
func NewCalls(fam nftables.TableFamily, tasks string) *Table {
	f := familyOf(fam)
	note := func(purpose string, which []expr.Any) Rule {
		return rule(fam, purpose, ctAny(expr.CtKeySTATE, ctNew), oif(tasks), which, []expr.Any{
			f.addr(true, 0), &expr.Dynset{SrcRegKey: reg(0), SetName: calledSet, Operation: unix.NFT_DYNSET_OP_UPDATE},
		}, clientSYN(), []expr.Any{
			f.addr(true, 0), destinationPort(f.portReg),
			&expr.Dynset{SrcRegKey: reg(0), SetName: calledPortsSet, Operation: unix.NFT_DYNSET_OP_UPDATE},
		})
	}
	fromOthers := []expr.Any{
		&expr.Fib{Register: reg(0), ResultADDRTYPE: true, FlagSADDR: true}, match(expr.CmpOpNeq, native(typeLocal)),
	}
	fromProxy := []expr.Any{
		&expr.Meta{Key: expr.MetaKeySKUID, Register: reg(0)}, match(expr.CmpOpEq, native(ProxyUID)),
		&expr.Immediate{Register: reg(0), Data: native(ProxyMark)}, &expr.Ct{Key: expr.CtKeyMARK, SourceRegister: true, Register: reg(0)},
	}
	return &Table{
		ID: ID{Family: fam, Name: Calls},
		Sets: map[string]*Set{
			calledSet: {Spec: nftables.Set{Name: calledSet, KeyType: f.addrType, Dynamic: true, HasTimeout: true, Timeout: callMemory}},
			calledPortsSet: {Spec: nftables.Set{
				Name: calledPortsSet, KeyType: nftables.MustConcatSetType(f.addrType, nftables.TypeInetService), Concatenation: true,
				Dynamic: true, HasTimeout: true, Timeout: portMemory,
			}},
		},
		Chains: map[string]*Chain{"note": {
			Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityFilter,
			Rules: []Rule{
				note("record flow from remote client", fromOthers),
				note("record flow via published port", ctAny(expr.CtKeySTATUS, ctDNAT)),
				note("record flow from HTTP proxy", fromProxy),
			},
		}},
	}
}

// clientSYN matches a connection attempt that is not a node's probe. A probe has the source port reserved.ProbePort and no
// TCP options. It may lose either mark on the way: NAT changes ports, and iptables' TCPMSS adds an option. A client
// sends at least the MSS option.
func clientSYN() []expr.Any {
	const headerLengthAt, withOptions = 12, 6 << 4
	return append(tcpFlags(syn|ack, syn),
		&expr.Payload{DestRegister: reg(0), Base: expr.PayloadBaseTransportHeader, Len: 2},
		match(expr.CmpOpNeq, binary.BigEndian.AppendUint16(nil, reserved.ProbePort)),
		&expr.Payload{DestRegister: reg(0), Base: expr.PayloadBaseTransportHeader, Offset: headerLengthAt, Len: 1},
		match(expr.CmpOpGte, []byte{withOptions}))
}

// LastCalls reads the table of NewCalls and returns the time since the last new flow to each address. It covers only
// the last two hours. It operates in the network namespace of the calling thread.
func LastCalls(fam nftables.TableFamily) (map[netip.Addr]time.Duration, error) {
	elements, err := readCalls(fam, calledSet)
	if err != nil {
		return nil, err
	}
	ago := make(map[netip.Addr]time.Duration, len(elements))
	for _, e := range elements {
		if a, ok := netip.AddrFromSlice(e.Key); ok {
			ago[a] = max(0, callMemory-e.Expires)
		}
	}
	return ago, nil
}

// CalledPorts is like [LastCalls], but returns the destinations of the TCP connection attempts of the last 5 s.
func CalledPorts(fam nftables.TableFamily) (called []netip.AddrPort, err error) {
	elements, err := readCalls(fam, calledPortsSet)
	size := int(familyOf(fam).addrLen)
	for _, e := range elements {
		if a, ok := netip.AddrFromSlice(e.Key[:size]); ok {
			called = append(called, netip.AddrPortFrom(a, binary.BigEndian.Uint16(e.Key[size:])))
		}
	}
	return called, err
}

func readCalls(fam nftables.TableFamily, set string) ([]nftables.SetElement, error) {
	c, err := open()
	if err != nil {
		return nil, err
	}
	defer c.CloseLasting() //nolint:errcheck // nothing is buffered
	elements, err := c.GetSetElements(&nftables.Set{Table: &nftables.Table{Name: Calls, Family: fam}, Name: set})
	if err != nil {
		return nil, fmt.Errorf("list nftables set %s: %w", set, err)
	}
	return elements, nil
}
