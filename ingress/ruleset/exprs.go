package ruleset

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Kernel constants used in rule matches (linux/netfilter/nf_conntrack_common.h, linux/rtnetlink.h).
const (
	ctInvalid     = 1
	ctEstablished = 1 << 1
	ctRelated     = 1 << 2
	ctNew         = 1 << 3
	ctReply       = 1      // direction
	ctDNAT        = 1 << 5 // status
	typeLocal     = 2      // fib address type RTN_LOCAL
	tcpReset      = unix.NFT_REJECT_TCP_RST
	icmpReject    = unix.NFT_REJECT_ICMP_UNREACH
	icmpPort      = 3  // ICMP port unreachable
	icmp6Port     = 4  // ICMPv6 port unreachable
	icmpFilter    = 13 // ICMP communication administratively prohibited
	icmp6Filter   = 1  // ICMPv6 communication administratively prohibited
)

// reg is the i-th 4-byte register. Registers 0 to 3 together are the 16-byte
// register that a lookup of a concatenation reads.
func reg(i int) uint32 { return uint32(unix.NFT_REG32_00 + i) }

func native(v uint32) []byte { return binary.NativeEndian.AppendUint32(nil, v) }

// match compares the first register with a value.
func match(op expr.CmpOp, v []byte) expr.Any { return &expr.Cmp{Op: op, Register: reg(0), Data: v} }

// ifname matches an interface name, or a name prefix if name ends in *.
func ifname(key expr.MetaKey, op expr.CmpOp, name string) []expr.Any {
	v := make([]byte, unix.IFNAMSIZ)
	copy(v, name)
	if prefix, ok := bytes.CutSuffix([]byte(name), []byte("*")); ok {
		v = prefix
	}
	return []expr.Any{&expr.Meta{Key: key, Register: reg(0)}, match(op, v)}
}

func iif(name string) []expr.Any    { return ifname(expr.MetaKeyIIFNAME, expr.CmpOpEq, name) }
func oif(name string) []expr.Any    { return ifname(expr.MetaKeyOIFNAME, expr.CmpOpEq, name) }
func iifNot(name string) []expr.Any { return ifname(expr.MetaKeyIIFNAME, expr.CmpOpNeq, name) }
func oifNot(name string) []expr.Any { return ifname(expr.MetaKeyOIFNAME, expr.CmpOpNeq, name) }

// ifgroup matches the group of a device.
func ifgroup(key expr.MetaKey, op expr.CmpOp, group uint32) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: reg(0)}, match(op, native(group))}
}

func l4proto(proto byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg(0)}, match(expr.CmpOpEq, []byte{proto})}
}

// ctAny matches connections with any of the bits set in a conntrack field.
func ctAny(key expr.CtKey, bits uint32) []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: key, Register: reg(0)},
		and(bits),
		match(expr.CmpOpNeq, native(0)),
	}
}

func ctDirection(d byte) []expr.Any {
	return []expr.Any{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: reg(0)}, match(expr.CmpOpEq, []byte{d})}
}

// toPort matches UDP datagrams to a port.
func toPort(port uint16) []expr.Any { return toTransport(unix.IPPROTO_UDP, port) }

// toTransport matches the packets of a protocol to a port.
func toTransport(proto byte, port uint16) []expr.Any {
	return append(l4proto(proto),
		destinationPort(0),
		match(expr.CmpOpEq, []byte{byte(port >> 8), byte(port)}))
}

// tcpWithout matches TCP segments that have none of the flags set.
func tcpWithout(flags byte) []expr.Any { return tcpFlags(flags, 0) }

// Bits of the flags in a TCP header.
const syn, ack = 1 << 1, 1 << 4

// tcpFlags matches the TCP segments that have exactly the flags in set, among the flags in mask.
func tcpFlags(mask, set byte) []expr.Any {
	return append(l4proto(unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: reg(0), Base: expr.PayloadBaseTransportHeader, Offset: 13, Len: 1},
		&expr.Bitwise{SourceRegister: reg(0), DestRegister: reg(0), Len: 1, Mask: []byte{mask}, Xor: []byte{0}},
		match(expr.CmpOpEq, []byte{set}))
}

// and applies a bitwise AND with mask to the first register.
func and(mask uint32) expr.Any {
	return &expr.Bitwise{SourceRegister: reg(0), DestRegister: reg(0), Len: 4, Mask: native(mask), Xor: native(0)}
}

func toLocal() []expr.Any {
	return []expr.Any{
		&expr.Fib{Register: reg(0), ResultADDRTYPE: true, FlagDADDR: true},
		match(expr.CmpOpEq, native(typeLocal)),
	}
}

// addr loads the source or destination address into the registers starting at i.
func (f family) addr(dst bool, i int) expr.Any {
	p := &expr.Payload{DestRegister: reg(i), Base: expr.PayloadBaseNetworkHeader, Offset: f.srcOffset, Len: f.addrLen}
	if dst {
		p.Offset += f.addrLen
	}
	return p
}

// pair loads the source and destination address as a concatenated key.
func (f family) pair() []expr.Any { return []expr.Any{f.addr(false, 0), f.addr(true, f.portReg)} }

// prohibit rejects the packet with ICMP "administratively prohibited".
func (f family) prohibit() []expr.Any {
	return []expr.Any{&expr.Counter{}, &expr.Reject{Type: icmpReject, Code: f.filtered}}
}

// inPrefix matches an address in a prefix.
func (f family) inPrefix(dst bool, p netip.Prefix) []expr.Any {
	mask := net.CIDRMask(p.Bits(), p.Addr().BitLen())
	return []expr.Any{
		f.addr(dst, 0),
		&expr.Bitwise{SourceRegister: reg(0), DestRegister: reg(0), Len: f.addrLen, Mask: mask, Xor: make([]byte, f.addrLen)},
		match(expr.CmpOpEq, p.Addr().AsSlice()),
	}
}

// port loads protocol and destination port into the first two registers.
func port() []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg(0)},
		destinationPort(1),
	}
}

// destinationPort loads the port into register i.
func destinationPort(i int) expr.Any {
	return &expr.Payload{DestRegister: reg(i), Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}
}

// sourceMAC loads the frame's source MAC address, which takes two registers.
func sourceMAC() expr.Any {
	return &expr.Payload{DestRegister: reg(0), Base: expr.PayloadBaseLLHeader, Offset: 6, Len: 6}
}

// in matches if the register contents are in the set. The boolean argument inverts the match.
func in(set string, not bool) expr.Any {
	return &expr.Lookup{SourceRegister: reg(0), SetName: set, Invert: not}
}

// hasEndpoint matches if a published port has an endpoint. It expects port() to have loaded the protocol and port
// number. It looks up slot 0, which holds the first endpoint of every unrestricted port.
func hasEndpoint() []expr.Any {
	return append([]expr.Any{&expr.Immediate{Register: reg(2), Data: native(0)}}, inMap(Endpoints)...)
}

// inMap matches if the register contents are a key of the map. No value in the map may start with four zero bytes.
// Linux 5.10 does not accept a map in a set lookup, so inMap loads the value instead. inMap also checks that the value
// is not zero. Otherwise "nft list" would omit the lookup as unused, and the rule would appear to match all packets.
func inMap(set string) []expr.Any { return []expr.Any{pick(set), match(expr.CmpOpNeq, native(0))} }

// pick looks up the register contents in the map and replaces them with the value.
func pick(set string) expr.Any {
	return &expr.Lookup{SourceRegister: reg(0), DestRegister: reg(0), IsDestRegSet: true, SetName: set}
}

// jumpTo looks up the register contents in the verdict map and jumps to the resulting chain, if
// any.
func jumpTo(set string) expr.Any {
	return &expr.Lookup{SourceRegister: reg(0), DestRegister: unix.NFT_REG_VERDICT, IsDestRegSet: true, SetName: set}
}

func verdict(k expr.VerdictKind) []expr.Any { return []expr.Any{&expr.Verdict{Kind: k}} }

func masquerade() []expr.Any { return []expr.Any{&expr.Masq{}} }

func counter() []expr.Any { return []expr.Any{&expr.Counter{}} }

// family holds the parameters that differ between the IPv4 and IPv6 tables.
type family struct {
	nft       nftables.TableFamily
	srcOffset uint32 // of the source address in the network header
	addrLen   uint32
	portReg   int // register after an address
	addrType  nftables.SetDatatype
	icmpPort  byte
	filtered  byte // ICMP code for "administratively prohibited"
}

func familyOf(f nftables.TableFamily) family {
	if f == nftables.TableFamilyIPv6 {
		return family{f, 8, 16, 4, nftables.TypeIP6Addr, icmp6Port, icmp6Filter}
	}
	return family{f, 12, 4, 1, nftables.TypeIPAddr, icmpPort, icmpFilter}
}
