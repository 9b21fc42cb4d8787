package network

import (
	"net/netip"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Unfit returns the reason why an address cannot be assigned in the network, or "" if the address can be assigned.
// The reason is phrased to follow the words "address X". An address outside the allocation range is allowed: it is
// never allocated automatically, but it can be requested.
func Unfit(n *clusterpb.Network, a netip.Addr) string {
	name := n.GetSpec().GetName()
	for _, s := range n.GetSpec().GetSubnets() {
		if purpose, reserved := s.GetReserved()[a.String()]; reserved {
			return "is kept free in network " + name + " for " + purpose
		}
	}
	for _, text := range n.GetSubnets() {
		subnet, err := netip.ParsePrefix(text)
		if err != nil || !subnet.Contains(a) {
			continue
		}
		if a == subnet.Addr() || a.Is4() && !subnet.Contains(a.Next()) {
			return "stands for all of " + text + ", the subnet of network " + name
		}
		return ""
	}
	return "is not in network " + name + ", which has " + strings.Join(n.GetSubnets(), " and ")
}
