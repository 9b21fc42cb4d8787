package conntrack

import (
	"bytes"
	"encoding/binary"
	"net/netip"

	"github.com/muster/muster/ingress/dump"
)

// Flow is one conntrack entry: a connection or a pseudo-connection.
type Flow struct {
	// Protocol is the IP protocol, such as unix.IPPROTO_TCP.
	Protocol uint8
	// Client is the source of the first packet, before NAT.
	Client netip.Addr
	// Called is the destination of the first packet. Ports are 0 if the protocol has none.
	Called netip.AddrPort
	// Server is the source of the replies. It differs from Called if the destination was translated.
	Server netip.AddrPort
	// TCPState is the kernel's state of a TCP flow (linux/netfilter/nf_conntrack_tcp.h), or 0 for
	// other protocols.
	TCPState uint8
	// Mark is the connection mark.
	Mark uint32

	// replyFlags are the kernel's TCP flags of the server's side.
	replyFlags uint8
	// expiresIn is the number of seconds until the entry expires. Each packet resets it.
	expiresIn uint32
	key       key
}

// Some of the kernel's TCP states, in the order in which a connection passes them.
const (
	TCPSynSent     = 1
	TCPEstablished = 3
	TCPCloseWait   = 5
	TCPTimeWait    = 7
)

// IsOpen reports whether the flow is a TCP connection on which data may still flow.
func (f *Flow) IsOpen() bool { return f.TCPState >= TCPSynSent && f.TCPState <= TCPCloseWait }

// key identifies a flow to the kernel. Its parts are raw attributes that point into the buffer that
// the flow was read from. The id distinguishes a flow from a later one with the same addresses and
// ports.
type key struct {
	family             uint8
	original, zone, id []byte
}

// Keep returns a copy of the flow that can be deleted later. A flow from Each is valid only until
// the callback returns.
func (f Flow) Keep() Flow {
	f.key.original, f.key.zone, f.key.id = bytes.Clone(f.key.original), bytes.Clone(f.key.zone), bytes.Clone(f.key.id)
	return f
}

// Attributes and messages of the kernel's linux/netfilter/nfnetlink_conntrack.h.
const (
	messageNew    = 0
	messageGet    = 1
	messageDelete = 2

	attrTupleOriginal = 1
	attrTupleReply    = 2
	attrProtoInfo     = 4
	attrTimeout       = 7
	attrMark          = 8
	attrID            = 12
	attrZone          = 18
	attrFilter        = 25

	tupleIP    = 1
	tupleProto = 2

	ipSource4, ipDestination4 = 1, 2
	ipSource6, ipDestination6 = 3, 4

	protoNumber          = 1
	protoSourcePort      = 2
	protoDestinationPort = 3

	protoInfoTCP  = 1
	tcpState      = 1
	tcpReplyFlags = 5

	filterOriginal = 1
	filterReply    = 2
)

// genericHeaderLen is the length of the kernel's struct nfgenmsg, before the attributes.
const genericHeaderLen = 4

// parse decodes a message without its header into f, and reports whether it contains a flow.
func (f *Flow) parse(b []byte) bool {
	*f = Flow{}
	if len(b) < genericHeaderLen {
		return false
	}
	f.key.family = b[0]
	var original, reply bool
	for a, rest, more := dump.Next(b[genericHeaderLen:]); more; a, rest, more = dump.Next(rest) {
		switch a.Kind {
		case attrTupleOriginal:
			t := parseTuple(a.Data)
			f.Protocol, f.Client, f.Called, f.key.original = t.protocol, t.source.Addr(), t.destination, a.Whole
			original = t.destination.IsValid()
		case attrTupleReply:
			f.Server = parseTuple(a.Data).source
			reply = f.Server.IsValid()
		case attrProtoInfo:
			f.TCPState, f.replyFlags = parseTCP(a.Data)
		case attrTimeout:
			if len(a.Data) == 4 {
				f.expiresIn = binary.BigEndian.Uint32(a.Data)
			}
		case attrMark:
			if len(a.Data) == 4 {
				f.Mark = binary.BigEndian.Uint32(a.Data)
			}
		case attrZone:
			f.key.zone = a.Whole
		case attrID:
			f.key.id = a.Whole
		}
	}
	return original && reply
}

// tuple is one direction of a flow.
type tuple struct {
	protocol            uint8
	source, destination netip.AddrPort
}

func parseTuple(b []byte) (t tuple) {
	var source, destination netip.Addr
	var sourcePort, destinationPort uint16
	for a, rest, more := dump.Next(b); more; a, rest, more = dump.Next(rest) {
		switch a.Kind {
		case tupleIP:
			source, destination = parseAddrs(a.Data)
		case tupleProto:
			t.protocol, sourcePort, destinationPort = parsePorts(a.Data)
		}
	}
	t.source, t.destination = netip.AddrPortFrom(source, sourcePort), netip.AddrPortFrom(destination, destinationPort)
	return t
}

func parseAddrs(b []byte) (source, destination netip.Addr) {
	for a, rest, more := dump.Next(b); more; a, rest, more = dump.Next(rest) {
		switch a.Kind {
		case ipSource4, ipSource6:
			source, _ = netip.AddrFromSlice(a.Data)
		case ipDestination4, ipDestination6:
			destination, _ = netip.AddrFromSlice(a.Data)
		}
	}
	return source, destination
}

func parsePorts(b []byte) (protocol uint8, source, destination uint16) {
	for a, rest, more := dump.Next(b); more; a, rest, more = dump.Next(rest) {
		switch {
		case a.Kind == protoNumber && len(a.Data) == 1:
			protocol = a.Data[0]
		case a.Kind == protoSourcePort && len(a.Data) == 2:
			source = binary.BigEndian.Uint16(a.Data)
		case a.Kind == protoDestinationPort && len(a.Data) == 2:
			destination = binary.BigEndian.Uint16(a.Data)
		}
	}
	return protocol, source, destination
}

func parseTCP(b []byte) (state, replyFlags uint8) {
	for a, rest, more := dump.Next(b); more; a, rest, more = dump.Next(rest) {
		if a.Kind != protoInfoTCP {
			continue
		}
		for s, rest, more := dump.Next(a.Data); more; s, rest, more = dump.Next(rest) {
			switch {
			case s.Kind == tcpState && len(s.Data) == 1:
				state = s.Data[0]
			case s.Kind == tcpReplyFlags && len(s.Data) == 2: // the flags and a mask
				replyFlags = s.Data[0]
			}
		}
	}
	return state, replyFlags
}
