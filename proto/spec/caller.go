package spec

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
)

// maxCallers limits the entries in a service's allow list.
const maxCallers = 64

// ParseCaller parses an allow list entry: NAME, CIDR or IP, optionally followed by :PORT or
// :PORT/PROTOCOL. An IPv6 address with a port must be in brackets. The error describes the valid
// syntax.
func ParseCaller(s string) (*clusterpb.Caller, error) {
	wrong := func() error {
		return invalid("caller %s: use a service, a network or a prefix such as 10.1.0.0/24, optionally followed by :PORT[/PROTOCOL]", text.Quote(s))
	}
	c := &clusterpb.Caller{From: s}
	if _, isPrefix := prefixOf(s); !isPrefix {
		if i := strings.LastIndex(s, ":"); i >= 0 {
			number, name, hasProtocol := strings.Cut(s[i+1:], "/")
			n, err := strconv.ParseUint(number, 10, 16)
			if err != nil || n == 0 {
				return nil, wrong()
			}
			c.From, c.Port, c.Protocol = port.Unbracketed(s[:i]), uint32(n), clusterpb.Port_PROTOCOL_TCP
			if hasProtocol {
				var known bool
				if c.Protocol, known = port.ParseProtocol(name); !known {
					return nil, wrong()
				}
			}
		}
	}
	if p, isPrefix := prefixOf(c.GetFrom()); isPrefix {
		c.From = p.String()
	}
	isMistypedAddress := strings.Contains(c.GetFrom(), ".") && strings.Trim(c.GetFrom(), "0123456789.") == ""
	if isMistypedAddress || validateCaller(c) != nil {
		return nil, wrong()
	}
	return c, nil
}

// prefixOf parses a prefix, or an address as a single-address prefix.
func prefixOf(s string) (netip.Prefix, bool) {
	if a, err := netip.ParseAddr(s); err == nil {
		return netip.PrefixFrom(a, a.BitLen()), true
	}
	p, err := netip.ParsePrefix(s)
	return p, err == nil
}

// CallerText is the inverse of ParseCaller.
func CallerText(c *clusterpb.Caller) string {
	if c.GetPort() == 0 {
		return c.GetFrom()
	}
	from := c.GetFrom()
	if strings.Contains(from, ":") {
		from = "[" + from + "]"
	}
	return from + ":" + port.Key{Protocol: c.GetProtocol(), Number: c.GetPort()}.String()
}

// IsGuarded reports whether a network policy restricts access to the service in a network.
func IsGuarded(s *clusterpb.ServiceSpec, n *clusterpb.NetworkSpec) bool {
	return len(s.GetAllowFrom()) > 0 || network.Denies(n)
}

// Admits reports whether a client task may connect to a port of service s in network n. The client is
// identified by the name of its service and by its addresses in that network.
func Admits(s *clusterpb.ServiceSpec, n *clusterpb.NetworkSpec, by string, addrs []string, to port.Key) bool {
	return !IsGuarded(s, n) || by == s.GetName() || slices.ContainsFunc(s.GetAllowFrom(), func(c *clusterpb.Caller) bool {
		_, isPrefix := CallerPrefix(c)
		switch {
		case c.GetPort() != 0 && port.Key{Protocol: c.GetProtocol(), Number: c.GetPort()} != to:
			return false
		case isPrefix:
			return covers(c.GetFrom(), addrs)
		case IsNetwork(s, c):
			return c.GetFrom() == n.GetName()
		}
		return strings.EqualFold(c.GetFrom(), by)
	})
}

// IsNetwork reports whether an allow list entry names one of the service's networks rather than a
// service.
func IsNetwork(s *clusterpb.ServiceSpec, c *clusterpb.Caller) bool {
	return slices.ContainsFunc(s.GetTask().GetNetworks(), func(a *clusterpb.AttachmentSpec) bool { return a.GetNetwork() == c.GetFrom() })
}

// AdmitsClient reports whether a client with these addresses may call a published port.
func AdmitsClient(p *clusterpb.Port, addrs []string) bool {
	return len(p.GetAllow()) == 0 || slices.ContainsFunc(p.GetAllow(), func(prefix string) bool { return covers(prefix, addrs) })
}

// covers reports whether one of the addresses is in the prefix.
func covers(prefix string, addrs []string) bool {
	p, err := netip.ParsePrefix(prefix)
	return err == nil && slices.ContainsFunc(addrs, func(text string) bool {
		a, err := netip.ParseAddr(text)
		return err == nil && p.Contains(a)
	})
}

// CallerPrefix returns the prefix of an allow list entry that is not a name.
func CallerPrefix(c *clusterpb.Caller) (netip.Prefix, bool) {
	p, err := netip.ParsePrefix(c.GetFrom())
	return p, err == nil
}

func validateCaller(c *clusterpb.Caller) error {
	if strings.Contains(c.GetFrom(), "/") {
		if _, err := prefix("caller", c.GetFrom()); err != nil {
			return err
		}
	} else if err := validateNetworkName("caller", c.GetFrom()); err != nil {
		return err
	}
	if c.GetPort() > port.Max || (c.GetPort() == 0) != (c.GetProtocol() == clusterpb.Port_PROTOCOL_UNSPECIFIED) {
		return invalid("caller %s: port %d: use 1 to 65535 with a protocol, or neither", c.GetFrom(), c.GetPort())
	}
	return nil
}

// validateCallers validates a service's allow list.
func validateCallers(s *clusterpb.ServiceSpec) error {
	callers := s.GetAllowFrom()
	if len(callers) > maxCallers {
		return invalid("%d allowed callers: at most %d", len(callers), maxCallers)
	}
	if len(callers) > 0 && len(s.GetTask().GetNetworks()) == 0 {
		return invalid("caller %s is allowed, but the service is not attached to a network: to restrict a published port, use its allow= option", callers[0].GetFrom())
	}
	seen := make(map[string]bool)
	for _, c := range callers {
		if err := validateCaller(c); err != nil {
			return err
		}
		if _, isPrefix := CallerPrefix(c); !isPrefix && strings.Contains(c.GetFrom(), ".") && !IsNetwork(s, c) {
			return invalid("caller %s is not one of the service's networks, and a service name has no dots", c.GetFrom())
		}
		written := CallerText(c)
		if seen[written] {
			return invalid("caller %s is allowed twice", written)
		}
		seen[written] = true
	}
	return nil
}
