package desired

import (
	"net/netip"
	"slices"

	"github.com/muster/muster/ingress/internal/cidr"
)

// TaskAddrs returns the task's addresses in all networks.
func TaskAddrs(t Task) []netip.Addr { return allAddrs(t.Attachments) }

// NodeTaskAddrs returns the addresses of the node's tasks in all networks.
func NodeTaskAddrs(n Node) []netip.Addr { return allAddrs(n.Attachments) }

func allAddrs(attachments []Attachment) (addrs []netip.Addr) {
	for _, a := range attachments {
		addrs = append(addrs, a.Addrs...)
	}
	return addrs
}

// AllSubnets returns the prefixes of all networks.
func AllSubnets(w *Want) (prefixes []netip.Prefix) {
	for _, n := range w.Networks {
		prefixes = append(prefixes, n.Subnets...)
	}
	return prefixes
}

// Subnets returns the subnets of a family, omitting any subnet that lies inside another.
func Subnets(w *Want, v6 bool) []netip.Prefix {
	var list []netip.Prefix
	for _, p := range AllSubnets(w) {
		if p.Addr().Is6() == v6 {
			list = append(list, p.Masked())
		}
	}
	return cidr.Outermost(list)
}

// NetworksByID indexes networks by their ID.
func NetworksByID(networks []Network) map[string]Network {
	m := make(map[string]Network)
	for _, n := range networks {
		m[n.ID] = n
	}
	return m
}

// AllEncrypted reports whether published ports, and therefore all networks, are encrypted.
func AllEncrypted(networks []Network) bool {
	return slices.ContainsFunc(networks, func(n Network) bool { return n.Ingress && n.Encrypted })
}

// ConfinedAddrs returns the task's addresses that have no external access. These are its addresses in
// internal networks. If the task has user-defined networks and all of them are internal, its ingress
// addresses are confined too.
func ConfinedAddrs(t Task, networks map[string]Network) (addrs []netip.Addr) {
	internal, open := false, false
	for _, a := range t.Attachments {
		n := networks[a.Network]
		internal = internal || n.Internal
		open = open || !n.Internal && !n.Ingress
	}
	for _, a := range t.Attachments {
		if networks[a.Network].Internal || internal && !open {
			addrs = append(addrs, a.Addrs...)
		}
	}
	return addrs
}

// WithoutNetworks returns the Want without the given networks. No local task may be attached to the omitted networks.
func WithoutNetworks(w *Want, networks map[string]error) *Want {
	if len(networks) == 0 {
		return w
	}
	out := func(id string) bool { return networks[id] != nil }
	rest := *w
	rest.Networks = slices.DeleteFunc(slices.Clone(w.Networks), func(n Network) bool { return out(n.ID) })
	var services []string
	for key, s := range w.Services.All() {
		if out(s.Network) {
			services = append(services, key)
		}
	}
	rest.Services = w.Services.With(nil, services...)
	rest.Nodes = slices.Clone(w.Nodes)
	for i, n := range rest.Nodes {
		rest.Nodes[i].Attachments = slices.DeleteFunc(slices.Clone(n.Attachments), func(a Attachment) bool { return out(a.Network) })
	}
	return &rest
}

// PoliciesByAddr returns the network policies by task address.
func PoliciesByAddr(w *Want) map[netip.Addr]Guard {
	m := make(map[netip.Addr]Guard)
	for _, g := range w.Guards {
		for _, a := range g.Tasks {
			m[a] = g
		}
	}
	return m
}

// PolicyAllows reports whether the policy allows the client to connect to the listener.
func PolicyAllows(g Guard, client netip.Addr, to Listener) bool {
	return slices.ContainsFunc(g.Callers, func(c Caller) bool {
		return (c.To == Listener{} || HasPort(c, to)) && slices.ContainsFunc(c.From, func(p netip.Prefix) bool { return p.Contains(client) })
	})
}

// HasPort reports whether the listener is in the caller's port range.
func HasPort(c Caller, to Listener) bool {
	return c.To.Protocol == to.Protocol && c.To.Port <= to.Port && to.Port <= max(c.To.Port, c.LastPort)
}

// WithoutDown returns the Want, which may be nil, without the nodes that are marked down.
func WithoutDown(w *Want) *Want {
	isDown := func(n Node) bool { return n.Down }
	if w == nil || !slices.ContainsFunc(w.Nodes, isDown) && !slices.ContainsFunc(w.OtherFamily, isDown) {
		return w
	}
	live := *w
	live.Nodes = slices.DeleteFunc(slices.Clone(w.Nodes), isDown)
	live.OtherFamily = slices.DeleteFunc(slices.Clone(w.OtherFamily), isDown)
	return &live
}

// MayRelay reports whether a node is a manager that responds.
func MayRelay(n Node) bool { return n.Manager && !n.Silent }
