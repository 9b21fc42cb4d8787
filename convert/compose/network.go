package compose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
)

// defaultNetwork is the key of the network that services attach to unless they list others.
const defaultNetwork = "default"

// declareNetworks translates the networks. The services must be translated first.
func declareNetworks(p *project) (networks []*clusterpb.NetworkSpec) {
	section := p.Root().Get("networks")
	all := section.Entries()
	if p.needsDefault && !section.Has(defaultNetwork) {
		all = append(all, section.Get(defaultNetwork))
	}
	for _, v := range p.own("network", all) {
		networks = append(networks, validated(p, v, readNetwork, spec.ValidateNetwork))
	}
	return networks
}

func readNetwork(p *project, v value) *clusterpb.NetworkSpec {
	// Accept the bridge driver, but ignore it: the file's author wants the services to reach each other,
	// regardless of which nodes they run on.
	get(v.Get("driver"), oneOf(docker.DriverOverlay, docker.DriverBridge))
	n := &clusterpb.NetworkSpec{
		Name:       p.objectName(v),
		Labels:     p.labels(v.Get("labels")),
		Internal:   get(v.Get("internal"), flags.Bool),
		Attachable: get(v.Get("attachable"), flags.Bool),
		Ipv6:       get(v.Get("enable_ipv6"), flags.Bool),
		Local:      get(v.Get(extension, "local"), flags.Bool),
	}
	setOptional(&n.Ipv4, v.Get("enable_ipv4"), flags.Bool)
	setNetworkOptions(n, v)
	for _, pool := range v.Get("ipam", "config").Items() {
		subnet := &clusterpb.SubnetSpec{Subnet: pool.Get("subnet").Text(), Range: pool.Get("ip_range").Text()}
		for _, address := range append(pool.Get("aux_addresses").Entries(), pool.Get(docker.Gateway)) {
			if address.IsSet() {
				put(&subnet.Reserved, get(address, flags.IP), address.Key())
			}
		}
		n.Subnets = append(n.Subnets, subnet)
	}
	return n
}

// readAttachments reads a service's network attachments.
func readAttachments(p *project, service value) (attachments []*clusterpb.AttachmentSpec) {
	if mode := service.Get("network_mode"); mode.Text() != "" {
		if len(service.Get("networks").Entries()) > 0 {
			mode.Errorf("cannot be combined with networks: remove one of them")
		}
		return readNetworkMode(mode)
	}
	for _, v := range networksOf(service) {
		p.needsDefault = p.needsDefault || v.Key() == defaultNetwork
		declared := p.declaration("networks", v.Key(), v)
		a := &clusterpb.AttachmentSpec{Network: p.objectName(declared)}
		if a.GetNetwork() == docker.DriverBridge && isExternal(declared) {
			// Docker's default bridge provides only outbound access, so it needs no attachment. The same applies to
			// "network_mode: bridge".
			continue
		}
		include(&a.Addresses, v.Get("ipv4_address"), flags.IP)
		include(&a.Addresses, v.Get("ipv6_address"), flags.IP)
		include(&a.Aliases, v.Get("aliases"), flags.Name)
		byName := true
		if set(&byName, v.Get("use_service_name_alias"), flags.Bool); byName {
			addAlias(a, service.Key())
		}
		addAlias(a, service.Get("container_name").Text())
		attachments = append(attachments, a)
	}
	slices.SortFunc(attachments, func(a, b *clusterpb.AttachmentSpec) int { return cmp.Compare(a.GetNetwork(), b.GetNetwork()) })
	return attachments
}

// networksOf returns the entries of a service's networks, or else the implicit entry for the default network.
func networksOf(service value) []value {
	if entries := service.Get("networks").Entries(); len(entries) > 0 {
		return entries
	}
	return []value{service.Get("networks", defaultNetwork)}
}

func readNetworkMode(v value) []*clusterpb.AttachmentSpec {
	if namesContainer(v) {
		v.Errorf("not supported: the other container may run on another node; make it a pre_start step of this service with x-muster.sidecar")
	} else if mode := get(v, oneOf(network.Host, network.None, docker.DriverBridge, defaultNetwork)); network.IsPredefined(mode) {
		return []*clusterpb.AttachmentSpec{{Network: mode}}
	}
	return nil
}

// addAlias adds an implicit alias. It skips predefined networks, which have no name resolution.
func addAlias(a *clusterpb.AttachmentSpec, alias string) {
	known := slices.ContainsFunc(a.GetAliases(), func(old string) bool { return strings.EqualFold(old, alias) })
	if alias != "" && !known && !network.IsPredefined(a.GetNetwork()) {
		a.Aliases = append(a.Aliases, alias)
	}
}

// readCallers reads a service's allow list. The stack's networks and services are referenced by
// their keys.
func readCallers(p *project, service value) (callers []*clusterpb.Caller) {
	for _, item := range service.Get(extension, "allow_from").Items() {
		c := parse(item, flags.Caller, item.Text())
		switch from := c.GetFrom(); {
		case c == nil:
			continue
		case from == defaultNetwork || service.Get("networks").Has(from):
			c.From = p.objectName(p.Root().Get("networks", from))
		default:
			c.From = p.serviceName(from)
		}
		callers = append(callers, c)
	}
	return callers
}
