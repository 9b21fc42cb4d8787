// Package port defines the rules for published ports: their keys, the names of protocols and modes,
// and which nodes serve them.
package port

import (
	"cmp"
	"fmt"
	"strconv"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Max is the highest port number; the lowest is 1.
const Max = 65535

// Published is a published port in a spec, a task or the routing mesh.
type Published interface {
	GetProtocol() clusterpb.Port_Protocol
	GetPublished() uint32
}

// Key identifies a published port. TCP and UDP have separate port numbers. Keys are comparable and
// can be used as map keys.
type Key struct {
	// Protocol is never unspecified in a key returned by Of.
	Protocol clusterpb.Port_Protocol
	// Number is 1 to Max, or 0 if the cluster or the node allocates the port.
	Number uint32
}

// Of returns the key of a port. A port without a protocol is TCP.
func Of(p Published) Key { return Key{Protocol(p), p.GetPublished()} }

// TCP returns the key of a TCP port.
func TCP(number uint32) Key { return Key{clusterpb.Port_PROTOCOL_TCP, number} }

// UDP returns the key of a UDP port.
func UDP(number uint32) Key { return Key{clusterpb.Port_PROTOCOL_UDP, number} }

// String formats the port as "8111/tcp".
func (k Key) String() string {
	return strconv.FormatUint(uint64(k.Number), 10) + "/" + ProtocolName(k.Protocol)
}

// Compare orders ports by protocol, then by number.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.Protocol, other.Protocol), cmp.Compare(k.Number, other.Number))
}

// Compare orders published ports as Key.Compare does.
func Compare[P Published](a, b P) int { return Of(a).Compare(Of(b)) }

// Range is a range of port numbers, both ends included.
type Range struct{ First, Last uint32 }

// String formats the range as "30000-32767".
func (r Range) String() string { return fmt.Sprintf("%d-%d", r.First, r.Last) }

const firstIngress, lastIngress = 30000, 32767

// IsTCP reports whether a port has the protocol TCP, which is the default.
func IsTCP(p interface {
	GetProtocol() clusterpb.Port_Protocol
},
) bool {
	return Protocol(p) == clusterpb.Port_PROTOCOL_TCP
}

// IngressRange returns the range from which ingress ports are allocated if the user specifies none.
// It is Docker's range.
func IngressRange() Range { return Range{firstIngress, lastIngress} }

// HostRange returns the range from which a node allocates host-mode ports if the user specifies
// none. As in Docker, it is the upper part of Linux's ephemeral range.
func HostRange() Range { return Range{49153, Max} }
