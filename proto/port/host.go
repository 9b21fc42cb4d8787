package port

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/containerd/errdefs"
)

// ParseHostIP returns the node addresses on which a port with this host IP is served: one address,
// or all of a family. The error is a user-facing InvalidArgument.
func ParseHostIP(s string) (netip.Prefix, error) {
	a, err := netip.ParseAddr(s)
	switch {
	case err != nil || a.String() != s || a.Is4In6() || a.Zone() != "":
		return netip.Prefix{}, fmt.Errorf("host IP %q: use an IP address such as 192.0.2.1 or 2001:db8::1: %w", s, errdefs.ErrInvalidArgument)
	case a == netip.IPv6Loopback():
		return netip.Prefix{}, fmt.Errorf("host IP ::1: the kernel does not route from this address to a task; use 127.0.0.1: %w", errdefs.ErrInvalidArgument)
	case a.IsMulticast() || a.IsLinkLocalUnicast():
		return netip.Prefix{}, fmt.Errorf("host IP %s: multicast and link-local addresses are not supported: %w", s, errdefs.ErrInvalidArgument)
	case a.IsUnspecified():
		return netip.PrefixFrom(a, 0), nil
	}
	return netip.PrefixFrom(a, a.BitLen()), nil
}

// Unbracketed strips the brackets from an IPv6 address, as written before a port. Other input is
// returned unchanged.
func Unbracketed(s string) string {
	inner, opened := strings.CutPrefix(s, "[")
	if inner, closed := strings.CutSuffix(inner, "]"); opened && closed && strings.Contains(inner, ":") {
		return inner
	}
	return s
}

// HostText formats a host IP for display before a published port. It returns "*" for none.
func HostText(hostIP string) string {
	if hostIP == "" {
		return "*"
	}
	if a, err := netip.ParseAddr(hostIP); err == nil && a.Is6() {
		return "[" + hostIP + "]"
	}
	return hostIP
}
