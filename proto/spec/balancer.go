package spec

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/muster/muster/internal/kube/selector"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/stack"
)

// maxBalancerPorts limits the ports of a balancer, which implements a Kubernetes Service.
const maxBalancerPorts = 256

// maxBalancerAddresses limits the endpoints that a balancer lists.
const maxBalancerAddresses = 1000

var (
	dnsLabel = lazyregexp.New(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)
	dnsName  = lazyregexp.New(`^[-_a-zA-Z0-9]{1,63}(\.[-_a-zA-Z0-9]{1,63})*\.?$`)
)

// ValidateBalancer returns InvalidArgument for a balancer that could never work.
func ValidateBalancer(b *clusterpb.BalancerSpec) error {
	if err := validateDNSLabel("balancer name", b.GetName()); err != nil {
		return err
	}
	for _, err := range []error{
		validateStrings(b),
		stack.ValidateName(b.GetStack()),
		validateNetworkName("network", b.GetNetwork()),
		selector.Validate(b.GetSelector()),
		validateBalancerKind(b),
		validateBalancerPorts(b),
		validateBalancerAddresses(b),
		ValidateRoutes(b.GetRoutes()),
	} {
		if err != nil {
			return fmt.Errorf("balancer %s: %w", b.GetName(), err)
		}
	}
	return nil
}

// BalancerHasVirtual reports whether a balancer has a VIP.
func BalancerHasVirtual(b *clusterpb.BalancerSpec) bool {
	return !b.GetHeadless() && b.GetExternalName() == ""
}

func validateDNSLabel(field, name string) error {
	return validatePattern(field, dnsLabel, maxName, "1 to 63 lower-case letters, digits and hyphens, starting and ending with a letter or digit", name)
}

func validateBalancerKind(b *clusterpb.BalancerSpec) error {
	switch {
	case network.IsPredefined(b.GetNetwork()):
		return invalid("network %s has no addresses: use a network of the cluster", b.GetNetwork())
	case b.GetExternalName() == "":
		return nil
	case b.GetHeadless():
		return invalid("a balancer with an external name cannot be headless")
	}
	return validatePattern("external name", dnsName, maxDomain, "a DNS name such as db.example.com", b.GetExternalName())
}

func validateBalancerPorts(b *clusterpb.BalancerSpec) error {
	if n := len(b.GetPorts()); n > maxBalancerPorts {
		return invalid("%d ports: at most %d are allowed", n, maxBalancerPorts)
	}
	keys, names := make(map[port.Key]bool), make(map[string]bool)
	for _, p := range b.GetPorts() {
		key := port.Key{Protocol: port.Protocol(p), Number: p.GetPort()}
		switch {
		case keys[key]:
			return invalid("port %s is listed twice", key)
		case p.GetName() != "" && names[p.GetName()]:
			return invalid("two ports are named %s", text.Quote(p.GetName()))
		case len(p.GetPublished()) > 0 && !BalancerHasVirtual(b):
			return invalid("port %s cannot be published: the balancer has no virtual IP", key)
		}
		keys[key], names[p.GetName()] = true, true
		if err := validateBalancerPort(p); err != nil {
			return fmt.Errorf("port %s: %w", key, err)
		}
	}
	return nil
}

func validateBalancerPort(p *clusterpb.BalancerPort) error {
	const maxPublished = 2 // a node port, and the port of a load balancer
	switch _, known := clusterpb.Port_Protocol_name[int32(p.GetProtocol())]; {
	case !known:
		return invalid("protocol %d: use tcp, udp or sctp", p.GetProtocol())
	case p.GetPort() == 0 || p.GetPort() > port.Max || p.GetTarget() > port.Max:
		return invalid("use 1 to %d for the port and its target", port.Max)
	case (p.GetTarget() == 0) == (p.GetTargetName() == ""):
		return invalid("specify the target either by number or by name")
	case len(p.GetPublished()) > maxPublished:
		return invalid("it is published %d times: at most %d are allowed", len(p.GetPublished()), maxPublished)
	}
	for _, pub := range p.GetPublished() {
		if pub.GetPort() > port.Max {
			return invalid("published port %d: use 1 to %d", pub.GetPort(), port.Max)
		}
		if err := validateAccess(&clusterpb.Port{Protocol: p.GetProtocol(), Published: pub.GetPort(), Allow: pub.GetAllow()}); err != nil {
			return err
		}
	}
	if p.GetName() == "" {
		return nil
	}
	return validateDNSLabel("name", p.GetName())
}

func validateBalancerAddresses(b *clusterpb.BalancerSpec) error {
	if n := len(b.GetAddresses()); n > maxBalancerAddresses {
		return invalid("%d addresses: at most %d are allowed", n, maxBalancerAddresses)
	}
	for _, a := range b.GetAddresses() {
		if addr, err := netip.ParseAddr(a.GetIp()); err != nil || !addr.IsGlobalUnicast() {
			return invalid("address %s: use a unicast IP address that is neither loopback nor link-local", text.Quote(a.GetIp()))
		}
		if len(a.GetTargets()) != len(b.GetPorts()) || slices.ContainsFunc(a.GetTargets(), func(n uint32) bool { return n > port.Max }) {
			return invalid("address %s: give each port a target from 0 to %d", a.GetIp(), port.Max)
		}
	}
	return nil
}
