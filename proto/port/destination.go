package port

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/lazyregexp"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Destination is the target of a connection.
type Destination struct {
	// Host is an IP address, or a name as it was written.
	Host string
	// Port has a number of 1 to Max.
	Port Key
}

// String formats the destination in the syntax of ParseDestination.
func (d Destination) String() string {
	host := d.Host
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return host + ":" + d.Port.String()
}

// hostName matches a resolvable name. DNS allows at most 253 characters.
var hostName = lazyregexp.New(`^[A-Za-z0-9_]([A-Za-z0-9_.-]{0,252})$`)

// ParseDestination reads ADDRESS:PORT[/PROTOCOL] or NAME:PORT[/PROTOCOL]. An IPv6
// address is in brackets. Without a protocol it is TCP. Errors are
// InvalidArgument.
func ParseDestination(s string) (Destination, error) {
	wrong := func(reason string) (Destination, error) {
		return Destination{}, fmt.Errorf("destination %q: %s: want NAME:PORT or ADDRESS:PORT, such as db:5432, [fd00::1]:80 or 10.0.0.2:53/udp: %w", s, reason, errdefs.ErrInvalidArgument)
	}
	rest, protocol, given := strings.Cut(s, "/")
	if !given {
		protocol = "tcp"
	}
	host, number, hasPort := strings.CutLast(rest, ":")
	if !hasPort {
		return wrong("it has no port")
	}
	if inner, ok := strings.CutPrefix(host, "["); ok {
		host = strings.TrimSuffix(inner, "]")
		if a, err := netip.ParseAddr(host); err != nil || !a.Is6() || a.Zone() != "" || !strings.HasSuffix(inner, "]") {
			return wrong("the host in brackets is not an IPv6 address")
		}
	} else if !hostName.MatchString(host) {
		return wrong("its host is neither a name nor an address")
	}
	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil || n == 0 {
		return wrong(fmt.Sprintf("port %q is not between 1 and %d", number, Max))
	}
	p, ok := ParseProtocol(protocol)
	if !ok || p == clusterpb.Port_PROTOCOL_SCTP { // reject SCTP, because few kernels support SCTP sockets
		return wrong(fmt.Sprintf("protocol %q is neither tcp nor udp", protocol))
	}
	return Destination{Host: host, Port: Key{p, uint32(n)}}, nil
}
