package desired

import (
	"net/netip"
	"slices"
)

// GatewayOf returns host number 1 of a subnet. The allocator never assigns it, but a user may request it.
func GatewayOf(subnet netip.Prefix) netip.Addr { return subnet.Masked().Addr().Next() }

// FreeGateway returns the gateway of a subnet. ok is false if [WithTakenGateways] has found an owner.
func FreeGateway(w *Want, subnet netip.Prefix) (gateway netip.Addr, ok bool) {
	gateway = GatewayOf(subnet)
	return gateway, !slices.Contains(w.takenGateways, gateway)
}

// WithTakenGateways returns a Want that records the gateways that have an owner: those in onHost, which belong to the
// host's own networks, and those that are a VIP or the address of a task or a container.
func WithTakenGateways(w *Want, onHost []netip.Addr) *Want {
	taken := slices.Clone(onHost)
	byNetwork := make(map[string][]netip.Addr)
	for _, n := range w.Networks {
		if n.Ingress { // no user can request its addresses
			continue
		}
		for _, subnet := range n.Subnets {
			byNetwork[n.ID] = append(byNetwork[n.ID], GatewayOf(subnet))
		}
	}
	check := func(attachments ...Attachment) {
		for _, a := range attachments {
			for _, gateway := range byNetwork[a.Network] {
				if slices.Contains(a.Addrs, gateway) {
					taken = append(taken, gateway)
				}
			}
		}
	}
	for _, t := range w.Tasks {
		check(t.Attachments...)
	}
	for _, n := range w.Nodes {
		check(n.Attachments...)
	}
	for _, s := range w.Services.All() {
		check(Attachment{Network: s.Network, Addrs: s.Virtual})
	}
	if len(taken) == 0 {
		return w
	}
	slices.SortFunc(taken, netip.Addr.Compare)
	next := *w
	next.takenGateways = slices.Compact(taken)
	return &next
}
