// Package ingressview decides how much of the ingress network the Engine API shows. muster attaches every task to that
// network, and enables IPv6 in it by default. Docker does neither, so proxies and Prometheus would mistake these
// addresses for reachable ones.
package ingressview

import (
	"net/netip"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/port"
	"github.com/muster/muster/proto/spec"
)

// RequestedIPv6 is the key in a network's DockerForm that marks a request with EnableIPv6.
const RequestedIPv6 = "EnableIPv6"

// HidesIPv6 reports whether n is the ingress network, and its creator has not requested IPv6.
func HidesIPv6(n *clusterpb.Network) bool {
	_, requested := n.GetDockerForm().GetFields()[RequestedIPv6]
	hasSubnet := spec.HasIPv6(&clusterpb.NetworkSpec{Subnets: n.GetSpec().GetSubnets()})
	return n.GetId() == network.Ingress && !requested && !hasSubnet
}

// Attachments returns the visible part of all, which are the attachments of t. networks is keyed by ID. As in Docker, a
// task is in the ingress network only if it has a port in the routing mesh.
func Attachments(t *clusterpb.Task, all []swarm.NetworkAttachment, networks map[string]*clusterpb.Network) (out []swarm.NetworkAttachment) {
	for _, a := range all {
		if a.Network.ID == network.Ingress && !slices.ContainsFunc(t.GetPorts(), port.IsMeshed) {
			continue
		}
		if HidesIPv6(networks[a.Network.ID]) {
			a.Addresses = slices.DeleteFunc(slices.Clone(a.Addresses), func(p netip.Prefix) bool { return p.Addr().Is6() })
		}
		out = append(out, a)
	}
	return out
}
