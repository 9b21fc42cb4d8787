// Package network defines the rules for networks: which network published ports route to, on which
// address a task serves them, and which addresses are allocated to tasks and services.
package network

import (
	"net/netip"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Ingress is the ID of the network that published ports route to. The same string is also that network's name at
// bootstrap. A user-created replacement gets the same ID, so no component has to look up the ID.
const Ingress = "ingress"

// Answering returns the addresses on which a task serves its published ports, IPv4 then IPv6. These are the task's
// addresses in the ingress network. The result is empty if the task is not attached to that network.
func Answering(attachments []*clusterpb.Attachment) []string {
	return In(attachments, Ingress).GetAddresses()
}

// In returns the attachment of a task or service to a network, or nil if it is not attached.
func In(attachments []*clusterpb.Attachment, networkID string) *clusterpb.Attachment {
	for _, a := range attachments {
		if a.GetNetworkId() == networkID {
			return a
		}
	}
	return nil
}

// Own returns a task's attachments to the networks that its spec names. Other tasks can resolve the task by name in
// those networks.
func Own(attachments []*clusterpb.Attachment) (own []*clusterpb.Attachment) {
	for _, a := range attachments {
		if a.GetNetworkId() != Ingress {
			own = append(own, a)
		}
	}
	return own
}

// Known returns the addresses that identify a task to other tasks. These are the task's addresses in the networks
// of its spec. If there are no such addresses, Known returns the task's ingress addresses.
func Known(attachments []*clusterpb.Attachment) []string {
	if own := Own(attachments); len(own) > 0 {
		return Addresses(own)
	}
	return Answering(attachments)
}

// Addresses returns the addresses in all networks.
func Addresses(attachments []*clusterpb.Attachment) []string {
	if len(attachments) == 1 {
		return attachments[0].GetAddresses()
	}
	var all []string
	for _, a := range attachments {
		all = append(all, a.GetAddresses()...)
	}
	return all
}

// Subnets returns the network's current and former subnets, in which addresses may be in use.
func Subnets(n *clusterpb.Network) []string {
	return append(slices.Clip(n.GetSubnets()), n.GetFormer()...)
}

// Attach returns an attachment to the network with the given addresses.
func Attach(networkID string, addrs []netip.Addr) *clusterpb.Attachment {
	a := &clusterpb.Attachment{NetworkId: networkID}
	for _, addr := range addrs {
		a.Addresses = append(a.Addresses, addr.String())
	}
	return a
}
