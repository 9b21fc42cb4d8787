package port

import (
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// protocols lists the protocols of published ports, TCP first.
var protocols = []struct { //nolint:gochecknoglobals // a constant
	protocol clusterpb.Port_Protocol
	name     string
	number   byte // protocol number in the IP header
}{
	{clusterpb.Port_PROTOCOL_TCP, "tcp", 6},
	{clusterpb.Port_PROTOCOL_UDP, "udp", 17},
	{clusterpb.Port_PROTOCOL_SCTP, "sctp", 132},
}

// Protocol returns the protocol of a port; an unspecified one is TCP.
func Protocol(p interface {
	GetProtocol() clusterpb.Port_Protocol
},
) clusterpb.Port_Protocol {
	if p.GetProtocol() == clusterpb.Port_PROTOCOL_UNSPECIFIED {
		return clusterpb.Port_PROTOCOL_TCP
	}
	return p.GetProtocol()
}

// ProtocolName returns "tcp", "udp" or "sctp"; an unspecified protocol is TCP.
func ProtocolName(p clusterpb.Port_Protocol) string {
	for _, known := range protocols {
		if known.protocol == p {
			return known.name
		}
	}
	return protocols[0].name
}

// ParseProtocol is the opposite of ProtocolName and takes either case. It
// reports false for any other name.
func ParseProtocol(name string) (clusterpb.Port_Protocol, bool) {
	for _, known := range protocols {
		if known.name == strings.ToLower(name) {
			return known.protocol, true
		}
	}
	return clusterpb.Port_PROTOCOL_UNSPECIFIED, false
}

// IPProtocol returns the protocol's number in an IP header. An unspecified protocol is TCP.
func IPProtocol(p clusterpb.Port_Protocol) byte {
	for _, known := range protocols {
		if known.protocol == p {
			return known.number
		}
	}
	return protocols[0].number
}
