package call

import (
	"net"
	"net/netip"
)

// Host returns the source address of a connection without its ephemeral port. An address without a
// port is returned unchanged.
func Host(addr string) string {
	if ap, err := netip.ParseAddrPort(addr); err == nil {
		return ap.Addr().Unmap().String()
	}
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}
