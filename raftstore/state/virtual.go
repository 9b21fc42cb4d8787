package state

import (
	"cmp"
	"encoding/hex"
	"iter"
	"net/netip"
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/spec"
)

// virtualAddresses returns the VIPs that a service gets with its next spec. Clients may cache an address for as long as
// they run, regardless of DNS. A service therefore keeps VIPs that its name no longer resolves to. In a network that
// the spec lists, the service also keeps its previous VIP. The result lists previous VIPs after current ones. In a
// network that the spec no longer lists, the service keeps all its VIPs until its last task there has ended.
//
// virtualAddresses rejects an unknown network, and a name or address that is already in use in a network.
func (tx *tx) virtualAddresses(old *clusterpb.Service, next *clusterpb.ServiceSpec) (virtual []*clusterpb.Attachment, err error) {
	var former []*clusterpb.Attachment
	for _, a := range next.GetTask().GetNetworks() {
		if network.IsPredefined(a.GetNetwork()) {
			continue
		}
		n, ok := tx.NetworkByName(a.GetNetwork())
		if !ok {
			return nil, reject(notFound, "service %s: there is no network %q", next.GetName(), a.GetNetwork())
		}
		if n.GetId() == network.Ingress {
			return nil, reject(invalid, "%s", spec.NotNamed(a.GetNetwork()))
		}
		if err := tx.checkAliases(old.GetId(), next.GetName(), a); err != nil {
			return nil, err
		}
		var own *clusterpb.Attachment
		if spec.HasVirtual(next) {
			if own, err = tx.ownAddress(n, old, a.GetAddresses()); err != nil {
				return nil, err
			}
			virtual = append(virtual, own)
		}
		for _, had := range old.GetVirtual() {
			if had.GetNetworkId() == n.GetId() && had != own {
				former = append(former, had)
				break
			}
		}
	}
	virtual = append(virtual, former...)
	for _, a := range old.GetVirtual() {
		if network.In(virtual, a.GetNetworkId()) == nil && tx.hasTasksIn(old.GetId(), a.GetNetworkId()) {
			virtual = append(virtual, a)
		}
	}
	return virtual, nil
}

// ownAddress returns a service's VIPs in a network. It keeps the existing attachment if the attachment includes all
// requested addresses. Otherwise it uses the requested addresses, and allocates free ones for the other address
// families. If old is nil, ownAddress allocates the addresses of a task or a standalone container in the same way.
func (tx *tx) ownAddress(n *clusterpb.Network, old *clusterpb.Service, requested []string) (*clusterpb.Attachment, error) {
	for _, had := range old.GetVirtual() {
		isMissing := func(addr string) bool { return !slices.Contains(had.GetAddresses(), addr) }
		if had.GetNetworkId() == n.GetId() && !slices.ContainsFunc(requested, isMissing) {
			return had, nil
		}
	}
	for _, addr := range requested {
		if err := tx.checkRequestedAddress(n, addr); err != nil {
			return nil, err
		}
	}
	if len(requested) < len(n.GetSubnets()) {
		free, err := tx.chooseVirtual(n)
		if err != nil {
			return nil, err
		}
		for _, addr := range free.GetAddresses() {
			if !slices.ContainsFunc(requested, func(a string) bool { return isIPv6(a) == isIPv6(addr) }) {
				requested = append(slices.Clip(requested), addr)
			}
		}
	}
	own := &clusterpb.Attachment{NetworkId: n.GetId(), Addresses: slices.Clone(requested), AllocatedAt: tx.allocationTime()}
	slices.SortStableFunc(own.GetAddresses(), func(a, b string) int {
		return cmp.Compare(strings.Count(a, ":"), strings.Count(b, ":"))
	})
	return own, nil
}

func isIPv6(addr string) bool { return strings.Contains(addr, ":") }

// checkRequestedAddress rejects a requested address that a service cannot have in the network.
func (o *objects) checkRequestedAddress(n *clusterpb.Network, text string) error {
	addr, err := netip.ParseAddr(text)
	if err != nil || addr.String() != text {
		return reject(invalid, "%q is not an IP address", text)
	}
	if reason := network.Unfit(n, addr); reason != "" {
		return reject(invalid, "address %s %s", addr, reason)
	}
	for svc := range o.services.with(serviceByAddress, addressKey(addr)) {
		return reject(alreadyExists, "address %s of network %s is that of service %s", addr, n.GetSpec().GetName(), svc.GetSpec().GetName())
	}
	if b, ok := o.balancerWith(balancerByAddress, text); ok {
		return reject(alreadyExists, "address %s of network %s is in use by Kubernetes Service %s", addr, n.GetSpec().GetName(), balancerName(b.GetSpec()))
	}
	for t := range o.tasks.with(taskByAddress, taskAddressKey(text)) {
		return reject(alreadyExists, "address %s of network %s is that of a task of service %s; "+
			"tasks are given none that is outside of the network's --ip-range", addr, n.GetSpec().GetName(), t.GetServiceName())
	}
	for node := range o.nodes.with(nodeByEndpoint, text) {
		return reject(alreadyExists, "address %s of network %s is in use by a container on node %s", addr, n.GetSpec().GetName(), lifecycle.NodeName(node))
	}
	return nil
}

// chooseVirtual allocates free VIPs in a network. It searches downward from the last allocation and wraps around to the
// top. This delays the reuse of released addresses as long as possible, because clients may still use those addresses.
func (tx *tx) chooseVirtual(n *clusterpb.Network) (*clusterpb.Attachment, error) {
	hosts := network.HostsOf(n)
	var last uint32
	if addr, err := netip.ParseAddr(n.GetLastVirtual()); err == nil {
		last, _ = hosts.Number(addr)
	}
	for addrs := range hosts.Below(last) {
		if a := network.Attach(n.GetId(), addrs); !slices.ContainsFunc(a.GetAddresses(), tx.AddressUsed) {
			next := shallow(n)
			next.LastVirtual = a.GetAddresses()[0]
			tx.networks.put(next) // allocation cursor only: watchers are not notified
			a.AllocatedAt = tx.allocationTime()
			return a, nil
		}
	}
	return nil, reject(exhausted, "%s", hosts.Full(n.GetSpec().GetName()))
}

// AddressUsed reports whether a service, a balancer, an unfinished task or a standalone container has the address.
func (o *objects) AddressUsed(addr string) bool {
	if o.tasks.has(taskByAddress, taskAddressKey(addr)) || o.nodes.has(nodeByEndpoint, addr) || o.balancers.has(balancerByAddress, addr) {
		return true
	}
	a, err := netip.ParseAddr(addr)
	return err == nil && o.services.has(serviceByAddress, addressKey(a))
}

// releaseVirtual releases a service's VIPs in a network once two conditions hold: the spec no longer lists the network,
// and the service's last task in the network has ended.
func (tx *tx) releaseVirtual(ended *clusterpb.Task) {
	old, ok := tx.services.get(ended.GetServiceId())
	if !ok {
		return
	}
	left := func(a *clusterpb.Attachment) bool {
		n, _ := tx.networks.get(a.GetNetworkId())
		return !slices.Contains(networkIndex(old), n.GetSpec().GetName()) && !tx.hasTasksIn(old.GetId(), a.GetNetworkId())
	}
	if !slices.ContainsFunc(old.GetVirtual(), left) {
		return
	}
	svc := shallow(old)
	svc.Virtual = slices.DeleteFunc(slices.Clone(old.GetVirtual()), left)
	set(tx, &tx.services, svc)
}

// hasTasksIn reports whether the service has an unfinished task in the network.
func (o *objects) hasTasksIn(serviceID, networkID string) bool {
	for t := range o.tasks.with(taskByService, serviceID) {
		if slices.Contains(attachmentIndex(t), networkID) {
			return true
		}
	}
	return false
}

// checkAliases rejects a service name that equals another service's alias in a network, and an alias that
// equals another service's name. Several services may share an alias, which then resolves to all of them.
func (o *objects) checkAliases(serviceID, name string, a *clusterpb.AttachmentSpec) error {
	for other := range o.services.with(serviceByAlias, aliasKey(a.GetNetwork(), name)) {
		if other.GetId() != serviceID {
			return reject(alreadyExists, "service %s of network %s has the alias %q there: no service of that name can be in it",
				other.GetSpec().GetName(), a.GetNetwork(), name)
		}
	}
	for _, alias := range a.GetAliases() {
		for other := range o.services.with(serviceByName, nameKey(alias)) {
			if other.GetId() != serviceID && slices.Contains(networkIndex(other), a.GetNetwork()) {
				return reject(alreadyExists, "alias %q cannot be had in network %s: a service of that name is in it", alias, a.GetNetwork())
			}
		}
	}
	return nil
}

// virtualIndex returns the index values of the service's VIPs.
func virtualIndex(s *clusterpb.Service) (keys []string) {
	for _, text := range network.Addresses(s.GetVirtual()) {
		if addr, err := netip.ParseAddr(text); err == nil {
			keys = append(keys, addressKey(addr))
		}
	}
	return keys
}

// addressKey returns the index value of an address.
func addressKey(a netip.Addr) string {
	b := a.As16()
	return hex.EncodeToString(b[:])
}

// ServicesWithAlias returns the services that have an alias in a network.
func ServicesWithAlias(s *State, networkName, alias string) iter.Seq[*clusterpb.Service] {
	return objectsOf(s).services.with(serviceByAlias, aliasKey(networkName, alias))
}

// aliasIndex returns the service's aliases, each with its network.
func aliasIndex(s *clusterpb.Service) (keys []string) {
	for _, a := range s.GetSpec().GetTask().GetNetworks() {
		for _, alias := range a.GetAliases() {
			keys = append(keys, aliasKey(a.GetNetwork(), alias))
		}
	}
	return keys
}

func aliasKey(networkName, alias string) string { return networkName + "/" + nameKey(alias) }
