package desired

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/ruleset"
)

// PortKey identifies a published port.
type PortKey struct {
	Protocol byte
	Port     uint16
}

// String formats the port as "8111/tcp".
func (k PortKey) String() string {
	return fmt.Sprintf("%d/%s", k.Port, ruleset.ProtocolName(k.Protocol))
}

// KeyOf returns the key of a port.
func KeyOf(p Port) PortKey { return PortKey{p.Protocol, p.Published} }

// IsPublished reports whether a port is valid and published on this node.
func IsPublished(p Port) bool {
	return canPublish(p.Protocol) && (!p.HostMode || len(p.Endpoints) > 0)
}

// IsOwnPort reports whether this node uses the port for cluster traffic.
func IsOwnPort(w *Want, p Port) bool {
	return slices.Contains(w.Own, Listener{p.Protocol, p.Published})
}

// HasLocalTask reports whether a port routes to a task on this node.
func HasLocalTask(w *Want, p Port) bool {
	return slices.ContainsFunc(slices.Collect(p.endpointAddrs), addrsOfTasks(w.Tasks).Has)
}

// PortAllows reports whether the client may connect to the port at the destination address "called".
func PortAllows(p Port, client, called netip.Addr) bool {
	within := func(p netip.Prefix) bool { return p.Contains(client) }
	return (!p.At.IsValid() || p.At.Contains(called)) && (len(p.Allow) == 0 || slices.ContainsFunc(p.Allow, within))
}

// SameLimits reports whether two ports allow the same clients on the same addresses.
func SameLimits(p Port, o Port) bool { return p.At == o.At && slices.Equal(p.Allow, o.Allow) }

// PortEndpoints returns the endpoints of each port in one family. They are sorted by address, so
// that a set of endpoints always yields the same state.
func PortEndpoints(w *Want, v6 bool) map[PortKey][]netip.AddrPort {
	m := make(map[PortKey][]netip.AddrPort)
	for _, p := range w.Ports {
		if !IsPublished(p) || IsOwnPort(w, p) || p.At.IsValid() && p.At.Addr().Is6() != v6 {
			continue
		}
		m[KeyOf(p)] = appendEndpoints(m[KeyOf(p)], p.Endpoints, v6)
	}
	return m
}

// appendEndpoints appends the endpoints of one family to a list, and returns it sorted and without duplicates.
func appendEndpoints(list []netip.AddrPort, endpoints []Endpoint, v6 bool) []netip.AddrPort {
	for i, e := range endpoints {
		a := e.Addr4
		if v6 {
			a = e.Addr6
		}
		if a.IsValid() {
			list = slices.Grow(list, len(endpoints)-i)
			list = append(list, netip.AddrPortFrom(a.Addr().Unmap(), a.Port()))
		}
	}
	slices.SortFunc(list, netip.AddrPort.Compare)
	return slices.Compact(list)
}

// Translation is a port of one VIP with its sorted endpoints.
type Translation struct {
	Protocol  byte
	Virtual   netip.AddrPort
	Endpoints []netip.AddrPort
	Sticky    bool
}

// Translations returns the translated ports of the VIPs in one family.
func Translations(w *Want, v6 bool) (list []Translation) {
	for _, s := range w.Services.All() {
		for _, p := range s.Ports {
			for _, v := range cidr.OfFamily(s.Virtual, v6) {
				list = append(list, Translation{p.Protocol, netip.AddrPortFrom(v, p.Port), appendEndpoints(nil, p.Endpoints, v6), s.Sticky})
			}
		}
	}
	return list
}

// VIPEndpoints returns the endpoints of each VIP in one family. They are sorted by address, so that
// a set of endpoints always yields the same state.
func VIPEndpoints(w *Want, v6 bool) map[netip.Addr][]netip.Addr {
	m := make(map[netip.Addr][]netip.Addr)
	for _, s := range w.Services.All() {
		for _, v := range cidr.OfFamily(s.Virtual, v6) {
			m[v] = append(m[v], cidr.OfFamily(s.Endpoints, v6)...)
			slices.SortFunc(m[v], netip.Addr.Compare)
			m[v] = slices.Compact(m[v])
		}
	}
	return m
}

// VXLANPort returns the UDP port of VXLAN, or fallback if the Want has none.
func VXLANPort(w *Want, fallback int) int { return cmp.Or(int(w.Port), fallback) }
