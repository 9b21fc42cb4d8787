package ruleset

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// packet is one packet as a chain sees it.
type packet struct {
	in, out  string // devices
	mac      string // source of the carrying frame, or of the inner frame
	from, to string // ADDR:PORT
	proto    byte
	vni      uint32 // of the inner frame, if any
	local    bool   // the destination is the node itself
	flags    byte   // TCP flags
	forged   bool   // the source fails the reverse path check
	secpath  byte   // 1 after IPsec

	// The packet's connection.
	state, status uint32
	reply         bool
	ctMark        uint32

	mark uint32
}

// evaluator emulates the kernel's rule evaluation for the expressions that this package uses. The
// tests of package ingress use the real kernel.
type evaluator struct {
	t     *testing.T
	table *Table
	turns map[expr.Any]uint32 // values of the round-robin counters

	p       packet
	regs    [16][4]byte
	verdict string // the verdict; "" while the packet continues
	left    bool   // the chain returned early
}

func newEvaluator(t *testing.T, table *Table) *evaluator {
	t.Helper()
	return &evaluator{t: t, table: table, turns: make(map[expr.Any]uint32)}
}

// send passes a packet through a chain. It returns the verdict ("" if the packet continues) and the
// packet with its resulting packet and connection marks.
func (m *evaluator) send(chain string, p packet) (string, packet) {
	m.t.Helper()
	m.p, m.verdict = p, ""
	m.walk(chain)
	return m.verdict, m.p
}

func (m *evaluator) walk(chain string) {
	m.t.Helper()
	c := m.table.Chains[chain]
	if c == nil {
		m.t.Fatalf("there is no chain %s", chain)
	}
	for _, r := range c.Rules {
		m.regs = [16][4]byte{}
		for _, e := range r.Exprs {
			if !m.do(e) {
				break
			}
		}
		if left := m.left; left || m.verdict != "" {
			m.left = false
			return
		}
	}
}

// do evaluates one expression and reports whether the rule continues.
func (m *evaluator) do(e expr.Any) bool {
	m.t.Helper()
	switch e := e.(type) {
	case *expr.Counter:
	case *expr.Verdict:
		m.verdict = map[expr.VerdictKind]string{expr.VerdictAccept: "accept", expr.VerdictDrop: "drop"}[e.Kind]
		m.left = e.Kind == expr.VerdictReturn
	case *expr.Notrack:
		m.verdict = "untracked"
	case *expr.Masq:
		m.verdict = "masquerade"
	case *expr.Reject:
		m.verdict = fmt.Sprintf("reject %d/%d", e.Type, e.Code)
	case *expr.NAT:
		a, _ := netip.AddrFromSlice(m.load(e.RegAddrMin, familyOf(nftables.TableFamily(e.Family)).addrLen))
		if m.verdict = "to " + a.String(); e.Type == expr.NATTypeSourceNAT {
			m.verdict = "as " + a.String()
		}
		if e.RegProtoMin == 0 {
			break
		}
		m.verdict = "to " + netip.AddrPortFrom(a, binary.BigEndian.Uint16(m.load(e.RegProtoMin, 2))).String()
	case *expr.Cmp:
		return bytes.Equal(m.load(e.Register, uint32(len(e.Data))), e.Data) == (e.Op == expr.CmpOpEq)
	case *expr.Bitwise:
		v := m.load(e.SourceRegister, e.Len)
		for i := range v {
			v[i] = v[i]&e.Mask[i] ^ e.Xor[i]
		}
		m.store(e.DestRegister, v)
	case *expr.Immediate:
		m.store(e.Register, e.Data)
	case *expr.Numgen:
		m.store(e.Register, native(e.Offset+m.turns[e]%e.Modulus))
		m.turns[e]++
	case *expr.Fib:
		if e.ResultOIF {
			m.store(e.Register, native(map[bool]uint32{true: 0, false: 7}[m.p.forged]))
			break
		}
		m.store(e.Register, native(map[bool]uint32{true: 2, false: 1}[m.p.local]))
	case *expr.Rt: // the simulator has no routes
		m.store(e.Register, make([]byte, familyOf(m.table.Family).addrLen))
	case *expr.Meta:
		m.meta(e)
	case *expr.Ct:
		m.conntrack(e)
	case *expr.Payload:
		return m.payload(e)
	case *expr.Lookup:
		return m.lookup(e)
	default:
		m.t.Fatalf("the simulator does not support %T", e)
	}
	return true
}

func (m *evaluator) meta(e *expr.Meta) {
	switch {
	case e.SourceRegister && e.Key == expr.MetaKeyMARK:
		m.p.mark = binary.NativeEndian.Uint32(m.load(e.Register, 4))
	case e.Key == expr.MetaKeyMARK:
		m.store(e.Register, native(m.p.mark))
	case e.Key == expr.MetaKeyIIFNAME:
		m.store(e.Register, append([]byte(m.p.in), make([]byte, unix.IFNAMSIZ-len(m.p.in))...))
	case e.Key == expr.MetaKeyOIFNAME:
		m.store(e.Register, append([]byte(m.p.out), make([]byte, unix.IFNAMSIZ-len(m.p.out))...))
	case e.Key == expr.MetaKeyIIF:
		m.store(e.Register, native(1))
	case e.Key == expr.MetaKeyIIFGROUP:
		m.store(e.Register, native(groupOf(m.p.in)))
	case e.Key == expr.MetaKeyOIFGROUP:
		m.store(e.Register, native(groupOf(m.p.out)))
	case e.Key == metaSecpath:
		m.store(e.Register, []byte{m.p.secpath})
	case e.Key == expr.MetaKeyNFPROTO:
		m.store(e.Register, []byte{byte(m.table.Family)})
	case e.Key == expr.MetaKeyL4PROTO:
		m.store(e.Register, []byte{m.p.proto})
	default:
		m.t.Fatalf("the simulator does not support meta %v", e.Key)
	}
}

// groupOf returns a device's group. mu0 and mu1 are the overlays.
func groupOf(dev string) uint32 {
	if dev == "mu0" || dev == "mu1" {
		return names.OverlayGroup
	}
	return 0
}

func (m *evaluator) conntrack(e *expr.Ct) {
	direction := map[bool]byte{false: 0, true: 1}[m.p.reply]
	switch {
	case e.SourceRegister && e.Key == expr.CtKeyMARK:
		m.p.ctMark = binary.NativeEndian.Uint32(m.load(e.Register, 4))
	case e.Key == expr.CtKeyMARK:
		m.store(e.Register, native(m.p.ctMark))
	case e.Key == expr.CtKeySTATE:
		m.store(e.Register, native(m.p.state))
	case e.Key == expr.CtKeySTATUS:
		m.store(e.Register, native(m.p.status))
	case e.Key == expr.CtKeyDIRECTION:
		m.store(e.Register, []byte{direction})
	default:
		m.t.Fatalf("the simulator does not support ct %v", e.Key)
	}
}

func (m *evaluator) payload(e *expr.Payload) bool {
	header := m.p.header(m.t, e.Base)
	if int(e.Offset+e.Len) > len(header) {
		return false
	}
	m.store(e.DestRegister, header[e.Offset:e.Offset+e.Len])
	return true
}

// header returns the packet's header for a layer, up to the last field that the rules read.
func (p packet) header(t *testing.T, base expr.PayloadBase) []byte {
	t.Helper()
	from, to := netip.MustParseAddrPort(p.from), netip.MustParseAddrPort(p.to)
	switch base {
	case expr.PayloadBaseLLHeader:
		mac, err := net.ParseMAC(p.mac)
		if err != nil {
			t.Fatal(err)
		}
		return append(make([]byte, 6, 12), mac...)
	case expr.PayloadBaseNetworkHeader:
		before := 12
		if from.Addr().Is6() {
			before = 8
		}
		return append(append(make([]byte, before), from.Addr().AsSlice()...), to.Addr().AsSlice()...)
	default:
		h := binary.BigEndian.AppendUint16(nil, from.Port())
		h = append(binary.BigEndian.AppendUint16(h, to.Port()), 0, 0, 0, 0) // length and checksum
		h = append(h, 8, 0, 0, 0)                                           // the VXLAN header's flags
		h = binary.BigEndian.AppendUint32(h, p.vni<<8)
		frame := make([]byte, 12)
		if mac, err := net.ParseMAC(p.mac); err == nil { // otherwise the source stays zero
			copy(frame[6:], mac)
		}
		h = append(h, frame...)
		if p.proto == unix.IPPROTO_TCP {
			h[13] = p.flags
		}
		return h
	}
}

func (m *evaluator) lookup(e *expr.Lookup) bool {
	m.t.Helper()
	s := m.table.Sets[e.SetName]
	if s == nil {
		m.t.Fatalf("there is no set %s", e.SetName)
	}
	v, found := s.find(string(m.load(e.SourceRegister, s.Spec.KeyType.Bytes)))
	switch {
	case !e.IsDestRegSet:
		return found != e.Invert
	case !found:
		return false
	case s.isVerdictMap():
		m.walk(v)
		return false
	}
	m.store(e.DestRegister, []byte(v))
	return true
}

// find looks up a key. In an interval set, the last element at or before the key determines the result. In a set of
// concatenations, each part is matched separately.
func (s *Set) find(key string) (value string, found bool) {
	if !s.Spec.Interval {
		value, found = s.Elements[Element{Key: key}]
		return value, found
	}
	if !s.hasEnds() {
		for e := range s.Elements {
			within, at := true, 0
			for _, part := range nftables.ConcatSetTypeElements(s.Spec.KeyType) {
				end := at + int(part.Bytes+3)&^3
				within = within && e.Key[at:end] <= key[at:end] && key[at:end] <= e.Last[at:end]
				at = end
			}
			found = found || within
		}
		return "", found
	}
	var last Element
	for e := range s.Elements {
		if e.Key <= key && (e.Key > last.Key || e.Key == last.Key && !e.End) {
			last, found = e, !e.End
		}
	}
	return "", found
}

// load reads n bytes starting at a register. Each register holds four bytes.
func (m *evaluator) load(register, n uint32) (b []byte) {
	for i := register - unix.NFT_REG32_00; uint32(len(b)) < n; i++ {
		b = append(b, m.regs[i][:]...)
	}
	return b[:n]
}

// store writes registers; the last one is filled with zeros.
func (m *evaluator) store(register uint32, v []byte) {
	for i := register - unix.NFT_REG32_00; len(v) > 0; i++ {
		m.regs[i] = [4]byte{}
		v = v[copy(m.regs[i][:], v):]
	}
}

// family returns the packet's address family, based on its destination. Rules may be tested with both families.
func (p packet) family() nftables.TableFamily {
	if strings.HasPrefix(p.to, "[") {
		return nftables.TableFamilyIPv6
	}
	return nftables.TableFamilyIPv4
}
