package spec

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
)

// maxNetworks limits a task's networks, not counting the ingress network. Each network adds an address and a
// route to every task.
const maxNetworks = 32

// minHosts is the minimum capacity of a network: one service and its task.
const minHosts = 2

// The shortest allowed prefixes of subnets and pools: a /8 for IPv4, like 10.0.0.0/8, and a /32 for IPv6, the
// size of a provider's allocation. The size is limited because a subnet or pool shadows its address range:
// hosts outside the cluster that have an address in that range become unreachable.
const (
	minBits4 = 8
	minBits6 = 32
)

// HasIPv4 reports whether tasks get IPv4 addresses in the network.
func HasIPv4(n *clusterpb.NetworkSpec) bool { return n.Ipv4 == nil || n.GetIpv4() }

// HasIPv6 reports whether tasks get IPv6 addresses in the network.
func HasIPv6(n *clusterpb.NetworkSpec) bool {
	return n.GetIpv6() || slices.ContainsFunc(n.GetSubnets(), func(s *clusterpb.SubnetSpec) bool {
		p, err := netip.ParsePrefix(s.GetSubnet())
		return err == nil && p.Addr().Is6()
	})
}

// HasVirtual reports whether the service's name resolves to VIPs rather than to the addresses of
// its tasks.
func HasVirtual(s *clusterpb.ServiceSpec) bool {
	return s.GetEndpointMode() != clusterpb.ServiceSpec_ENDPOINT_MODE_DNSRR
}

// VirtualIn returns the VIPs that a service's name resolves to in a network, or nil if it resolves
// to task addresses. Any other entries of Service.virtual for that network are former VIPs.
func VirtualIn(s *clusterpb.Service, networkID string) *clusterpb.Attachment {
	if !HasVirtual(s.GetSpec()) {
		return nil
	}
	return network.In(s.GetVirtual(), networkID)
}

// ValidateNetwork rejects an invalid network spec. The error names the value and the allowed
// values.
func ValidateNetwork(n *clusterpb.NetworkSpec) error {
	if err := validateNetworkName("network name", n.GetName()); err != nil {
		return err
	}
	switch n.GetName() {
	case "host", "none", "bridge", "default":
		return invalid("network name %q: the name has a special meaning in Docker; use another", n.GetName())
	}
	if err := validateStrings(n); err != nil {
		return err
	}
	if err := validateIngress(n); err != nil {
		return err
	}
	if err := validateLabels("network", n.GetLabels()); err != nil {
		return err
	}
	if !HasIPv4(n) && !HasIPv6(n) {
		return invalid("network %s has neither IPv4 nor IPv6: use one of them", n.GetName())
	}
	if err := validateOptions(n.GetOptions()); err != nil {
		return err
	}
	return validateSubnets(n)
}

// validateNetworkName validates a network's name. Dots are allowed, because the name is not used as a DNS label.
func validateNetworkName(field, name string) error {
	return validatePattern(field, hostname, maxName, "1 to 63 letters, digits, hyphens, underscores and dots, starting and ending with a letter or digit", name)
}

// validateIngress reserves the ingress network's name and rejects settings that the ingress network
// cannot have.
func validateIngress(n *clusterpb.NetworkSpec) error {
	if !n.GetIngress() {
		if n.GetName() == network.Ingress {
			return invalid("network name %s: reserved for the ingress network (--ingress); use another", n.GetName())
		}
		return nil
	}
	for _, not := range []struct {
		is              bool
		feature, reason string
	}{
		{n.GetInternal(), "internal", "clients come from outside"},
		{n.GetLocal(), "a bridge network", "each node routes to the tasks on all other nodes"},
		{n.GetAttachable(), "attachable", "every task is already attached to it"},
		{network.HasHostAccess(n.GetOptions()), "a network with host access", "every task would have host access"},
		{network.Denies(n), "a network with a policy", "to restrict a published port, use its allow= option"},
	} {
		if not.is {
			return invalid("network %s is the ingress network, so it cannot be %s: %s", n.GetName(), not.feature, not.reason)
		}
	}
	return nil
}

// NotNamed returns the error message for a service that lists the ingress network among its networks.
func NotNamed(name string) string {
	return "network " + name + " cannot be named: every task is in it, for published ports"
}

// validateOptions checks options against the table of known options.
func validateOptions(options map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(options)) {
		o, known := network.OptionNamed(name)
		switch value := options[name]; {
		case !known:
			return invalid("network option %s is unknown; valid options: %s", text.Quote(name), network.OptionNames())
		case name != o.Name:
			return invalid("network option %s: use its long name %s", name, o.Name)
		case !o.Valid(value):
			return invalid("network option %s=%s: use %s", name, text.Quote(value), o.Values)
		}
	}
	return nil
}

// validateSubnets validates the requested subnets and checks that they have enough addresses.
func validateSubnets(n *clusterpb.NetworkSpec) error {
	families := make(map[bool]string)
	candidate := &clusterpb.Network{Spec: n}
	for _, s := range n.GetSubnets() {
		subnet, err := prefix("subnet", s.GetSubnet())
		if err != nil {
			return err
		}
		if other, twice := families[subnet.Addr().Is4()]; twice {
			return invalid("subnets %s and %s: a network can have only one per address family", other, subnet)
		}
		families[subnet.Addr().Is4()] = subnet.String()
		if subnet.Addr().Is4() && !HasIPv4(n) {
			return invalid("subnet %s: network %s has IPv4 disabled", subnet, n.GetName())
		}
		if err := validateSubnetSpec(subnet, s); err != nil {
			return err
		}
		candidate.Subnets = append(candidate.Subnets, s.GetSubnet())
	}
	if capacity := network.HostsOf(candidate).Len(); len(candidate.GetSubnets()) > 0 && capacity < minHosts {
		return invalid("subnet %s has room for %d tasks and services, at least %d are needed", strings.Join(candidate.GetSubnets(), " and "), capacity, minHosts)
	}
	return nil
}

// validateSubnetSpec validates a subnet's prefix, range and reserved addresses.
func validateSubnetSpec(subnet netip.Prefix, s *clusterpb.SubnetSpec) error {
	if err := checkUsable("subnet", subnet); err != nil {
		return err
	}
	if s.GetRange() != "" {
		part, err := prefix("range", s.GetRange())
		if err != nil {
			return err
		}
		if part.Bits() < subnet.Bits() || !subnet.Contains(part.Addr()) {
			return invalid("range %s is not in subnet %s", part, subnet)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(s.GetReserved())) {
		addr, err := netip.ParseAddr(key)
		if err != nil || addr.String() != key {
			return invalid("reserved address %s: use an IP address of subnet %s", text.Quote(key), subnet)
		}
		if !subnet.Contains(addr) {
			return invalid("reserved address %s is not in subnet %s", addr, subnet)
		}
	}
	return nil
}

// prefix parses a prefix that must be in canonical form.
func prefix(field, s string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(s)
	if err != nil || p.Addr().Is4In6() {
		return p, invalid("%s %s: use a prefix such as 10.1.0.0/24 or fd00:1::/64", field, text.Quote(s))
	}
	if p.Masked().String() != s {
		return p, invalid("%s %s: use %s", field, s, p.Masked())
	}
	return p, nil
}

// checkUsable rejects a prefix that overlaps a reserved range or is too large.
func checkUsable(field string, p netip.Prefix) error {
	for _, u := range []struct{ prefix, reason string }{
		{"0.0.0.0/8", "is the unspecified network"},
		{"127.0.0.0/8", "is for loopback"},
		{"169.254.0.0/16", "is used by muster's data path and by cloud providers"},
		{"224.0.0.0/3", "is for multicast and reserved"},
		{"::/8", "is reserved"},
		{"fe80::/10", "is link-local"},
		{"ff00::/8", "is for multicast"},
		{"fd6d:7573:7465:7200::/62", "is used by muster's data path"},
	} {
		if netip.MustParsePrefix(u.prefix).Overlaps(p) {
			return invalid("%s %s overlaps %s, which %s", field, p, u.prefix, u.reason)
		}
	}
	least := minBits4
	if p.Addr().Is6() {
		least = minBits6
	}
	if p.Bits() < least {
		return invalid("%s %s is too large: use a /%d or smaller, because nodes cannot reach other hosts in this range", field, p, least)
	}
	return nil
}

// validateAttachments validates a service's networks, aliases and requested addresses.
func validateAttachments(s *clusterpb.ServiceSpec) error {
	list := s.GetTask().GetNetworks()
	if len(list) > maxNetworks {
		return invalid("%d networks: a task can be attached to at most %d", len(list), maxNetworks)
	}
	seen := make(map[string]bool)
	for _, a := range list {
		name := a.GetNetwork()
		if err := validateNetworkName("network name", name); err != nil {
			return err
		}
		if name == network.Ingress {
			return invalid("%s", NotNamed(name))
		}
		if seen[name] {
			return invalid("network %s is specified twice", name)
		}
		seen[name] = true
		if err := validateAliases(a); err != nil {
			return err
		}
		if err := validateAddresses(s, a); err != nil {
			return err
		}
	}
	return nil
}

// ValidateConnection validates connecting a single task to a network: the limit on networks, and
// the aliases and addresses.
func ValidateConnection(t *clusterpb.Task, a *clusterpb.AttachmentSpec) error {
	if n := len(network.Own(t.GetAttachments())); n >= maxNetworks {
		return invalid("the task is already attached to %d networks, which is the limit", n)
	}
	if err := validateAliases(a); err != nil {
		return err
	}
	return validateAddresses(&clusterpb.ServiceSpec{}, a)
}

func validateAliases(a *clusterpb.AttachmentSpec) error {
	seen := make(map[string]bool)
	for _, alias := range a.GetAliases() {
		if err := validateAlias(alias); err != nil {
			return err
		}
		key := strings.ToLower(alias)
		if seen[key] {
			return invalid("alias %s is given twice in network %s", alias, a.GetNetwork())
		}
		seen[key] = true
	}
	return nil
}

// validateAlias accepts a name or a domain name, except for the forms that could shadow the names of another
// service's tasks: tasks.NAME, all.tasks.NAME, SLOT.NAME and NAME.SLOT.
func validateAlias(alias string) error {
	labels := strings.Split(alias, ".")
	if len(labels) == 1 {
		return validateName("alias", alias)
	}
	if len(alias) > maxDomain || slices.ContainsFunc(labels, func(label string) bool { return validateName("alias", label) != nil }) {
		return invalid("alias %s: use a name such as db, or a domain name such as db.example.com", text.Quote(alias))
	}
	if IsTaskName(alias) {
		return invalid("alias %s: tasks.NAME, all.tasks.NAME, NUMBER.NAME and NAME.NUMBER are reserved for task names; use another", text.Quote(alias))
	}
	return nil
}

// IsTaskName reports whether a DNS name has a form that is reserved for tasks: tasks.NAME, all.tasks.NAME,
// SLOT.NAME or NAME.SLOT.
func IsTaskName(name string) bool {
	if strings.HasPrefix(strings.ToLower(name), "all.tasks.") {
		name = name[len("all."):]
	}
	labels := strings.Split(strings.TrimSuffix(name, "."), ".")
	isNumber := func(label string) bool { return strings.Trim(label, "0123456789") == "" }
	return len(labels) > 1 && (strings.EqualFold(labels[0], "tasks") || isNumber(labels[0]) || isNumber(labels[len(labels)-1]))
}

// validateAddresses runs the address checks that do not need the network.
func validateAddresses(s *clusterpb.ServiceSpec, a *clusterpb.AttachmentSpec) error {
	families := make(map[bool]string)
	for _, given := range a.GetAddresses() {
		addr, err := netip.ParseAddr(given)
		if err != nil || addr.String() != given || addr.Zone() != "" {
			return invalid("address %s in network %s: use an IP address such as 10.1.0.9", text.Quote(given), a.GetNetwork())
		}
		if other, twice := families[addr.Is4()]; twice {
			return invalid("addresses %s and %s in network %s: a service can have only one per address family", other, addr, a.GetNetwork())
		}
		families[addr.Is4()] = given
		if !HasVirtual(s) {
			return invalid("address %s in network %s: with endpoint mode dnsrr a service has no virtual IP; use vip", addr, a.GetNetwork())
		}
	}
	return nil
}
