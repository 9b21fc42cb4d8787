package spec

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/kube/selector"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
)

const (
	// maxCallers limits the entries in a service's allow list.
	maxCallers = 64
	// maxIsolatedCallers is the limit for an isolated service. A Kubernetes NetworkPolicy needs an entry for each
	// combination of peer and port.
	maxIsolatedCallers = 2048
)

// CallerSyntax describes the input of [ParseCaller], for error messages.
const CallerSyntax = "a service, a network or a prefix such as 10.1.0.0/24, optionally followed by :PORT[/PROTOCOL]"

// ParseCaller parses an allow list entry: NAME, CIDR or IP, optionally followed by :PORT or
// :PORT/PROTOCOL. An IPv6 address with a port must be in brackets. The error describes the valid
// syntax.
func ParseCaller(s string) (*clusterpb.Caller, error) {
	wrong := func() error {
		return invalid("caller %s: use %s", text.Quote(s), CallerSyntax)
	}
	c := &clusterpb.Caller{From: s}
	if _, isPrefix := prefixOf(s); !isPrefix {
		if caller, suffix, hasPort := strings.CutLast(s, ":"); hasPort {
			number, name, hasProtocol := strings.Cut(suffix, "/")
			n, err := strconv.ParseUint(number, 10, 16)
			if err != nil || n == 0 {
				return nil, wrong()
			}
			c.From, c.Port, c.Protocol = port.Unbracketed(caller), uint32(n), clusterpb.Port_PROTOCOL_TCP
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

// CallerText is the inverse of ParseCaller. Selectors and port ranges cannot be parsed, so their text is for display
// only, such as tasks(shop/app=web):8000-8010/tcp.
func CallerText(c *clusterpb.Caller) string {
	from := c.GetFrom()
	switch {
	case c.GetTasks() != nil:
		from = "tasks(" + cmp.Or(c.GetTasks().GetStack(), "*") + "/" + cmp.Or(selector.Text(c.GetTasks().GetLabels()), "*") + ")"
	case c.GetPort() != 0 && strings.Contains(from, ":"):
		from = "[" + from + "]"
	}
	switch {
	case c.GetPort() == 0:
		return from
	case c.GetEndPort() != 0:
		return from + ":" + port.Range{First: c.GetPort(), Last: c.GetEndPort()}.String() + "/" + port.ProtocolName(c.GetProtocol())
	}
	return from + ":" + port.Key{Protocol: c.GetProtocol(), Number: c.GetPort()}.String()
}

// IsGuarded reports whether a network policy restricts access to the service in a network.
func IsGuarded(s *clusterpb.ServiceSpec, n *clusterpb.NetworkSpec) bool {
	return len(s.GetAllowFrom()) > 0 || s.GetIsolated() || network.Denies(n)
}

// Admits reports whether a client task may connect to a port of service s in network n. The client is
// identified by the name of its service and by its addresses in that network. Admits ignores the entries that select
// tasks by label; see [AdmitsTask].
func Admits(s *clusterpb.ServiceSpec, n *clusterpb.NetworkSpec, by string, addrs []string, to port.Key) bool {
	return !IsGuarded(s, n) || by == s.GetName() && !s.GetIsolated() || slices.ContainsFunc(s.GetAllowFrom(), func(c *clusterpb.Caller) bool {
		_, isPrefix := CallerPrefix(c)
		switch {
		case c.GetTasks() != nil || !allowsPort(c, to):
			return false
		case isPrefix:
			return covers(c.GetFrom(), addrs)
		case IsNetwork(s, c):
			return c.GetFrom() == n.GetName()
		}
		return strings.EqualFold(c.GetFrom(), by)
	})
}

// AdmitsTask reports whether the allow list of service s lets task t connect to a port. The "client" argument is
// the service of t. It considers only the entries that select tasks by label.
func AdmitsTask(s, client *clusterpb.ServiceSpec, t *clusterpb.Task, to port.Key) bool {
	return slices.ContainsFunc(s.GetAllowFrom(), func(c *clusterpb.Caller) bool { return allowsPort(c, to) && Selects(c.GetTasks(), client, t) })
}

func allowsPort(c *clusterpb.Caller, to port.Key) bool {
	return c.GetPort() == 0 || c.GetProtocol() == to.Protocol && c.GetPort() <= to.Number && to.Number <= max(c.GetPort(), c.GetEndPort())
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

// CallerPrefix returns the prefix of an allow list entry, if the entry is a prefix rather than a name.
func CallerPrefix(c *clusterpb.Caller) (netip.Prefix, bool) {
	p, err := netip.ParsePrefix(c.GetFrom())
	return p, err == nil
}

func validateCaller(c *clusterpb.Caller) error {
	if err := validateClients(c); err != nil {
		return err
	}
	if end := c.GetEndPort(); end != 0 && (c.GetPort() == 0 || end < c.GetPort() || end > port.Max) {
		return invalid("caller %s: ports %d to %d: use a range within 1 to 65535", CallerText(c), c.GetPort(), end)
	}
	if c.GetPort() > port.Max || (c.GetPort() == 0) != (c.GetProtocol() == clusterpb.Port_PROTOCOL_UNSPECIFIED) {
		return invalid("caller %s: port %d: use 1 to 65535 with a protocol, or neither", c.GetFrom(), c.GetPort())
	}
	return nil
}

// validateClients validates the part of an entry that identifies the clients.
func validateClients(c *clusterpb.Caller) error {
	switch {
	case c.GetTasks() != nil && c.GetFrom() != "":
		return invalid("caller %s also has a task selector: use only one of them", text.Quote(c.GetFrom()))
	case c.GetTasks() != nil:
		return selector.Validate(c.GetTasks().GetLabels())
	case strings.Contains(c.GetFrom(), "/"):
		_, err := prefix("caller", c.GetFrom())
		return err
	}
	return validateNetworkName("caller", c.GetFrom())
}

// validateCallers validates a service's allow list.
func validateCallers(s *clusterpb.ServiceSpec) error {
	callers, limit := s.GetAllowFrom(), maxCallers
	if s.GetIsolated() {
		limit = maxIsolatedCallers
	}
	if len(callers) > limit {
		return invalid("%d allowed callers: at most %d", len(callers), limit)
	}
	if s.GetIsolated() && (len(s.GetTask().GetNetworks()) == 0 || network.Instead(s.GetTask()) != "") {
		return invalid("the service cannot be isolated: it is not attached to a network of the cluster")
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
	for _, p := range s.GetTaskPolicies() {
		alone := &clusterpb.ServiceSpec{Task: s.GetTask(), Isolated: true, AllowFrom: p.GetAllowFrom()}
		if err := cmp.Or(selector.Validate(p.GetTasks()), validateCallers(alone)); err != nil {
			return err
		}
	}
	return nil
}
