package plan

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/hold"
	"github.com/muster/muster/ingress/internal/cidr"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/ingress/ruleset"
)

// planTable fills the table of one family: published ports, service VIPs and network policy.
func planTable(t *ruleset.Table, w *desired.Want, f Facts) *ruleset.Table {
	v6 := t.Family == nftables.TableFamilyIPv6
	r := tableBuilder{Table: t, v6: v6, networks: desired.NetworksByID(w.Networks), subnets: desired.Subnets(w, v6), local: make(map[netip.Addr]bool)}
	for _, p := range r.subnets {
		r.PutSubnet(p)
	}
	for _, pair := range allowedPairs(w, r.v6) {
		r.PutTogether(pair[0], pair[1])
	}
	for _, p := range encryptedSubnets(w, r.v6) {
		r.PutEncrypted(p)
	}
	devices := overlays(w, f)
	for _, n := range w.Nodes {
		r.putNode(n)
		for _, o := range devices {
			if end := o.vtep(n); end.Is6() == r.v6 {
				r.PutPeer(reserved.NodeMAC(n.Index).HardwareAddr(), end)
			}
		}
	}
	for _, task := range w.Tasks {
		r.putTask(task)
	}
	for _, g := range w.Guards {
		r.putPolicy(g)
	}
	for _, to := range w.Outside {
		if to.At.Addr().Is6() == r.v6 {
			ruleset.PutOutside(r.Table, to.Protocol, to.At)
		}
	}
	waiting := HeldDestinations(w)
	r.putPorts(w, waiting)
	r.putVirtual(w, waiting)
	r.putRelay(w, devices)
	r.putStale(w, devices)
	if f.Perimeter != nil {
		r.putShields(w, f)
	}
	return r.Table
}

// putShields closes the VXLAN port and the ports that are bound to a private address on the external devices.
func (r *tableBuilder) putShields(w *desired.Want, f Facts) {
	if a := w.Self.Underlay.Unmap(); a.Is6() == r.v6 {
		f.Perimeter.Shield(r.Table, unix.IPPROTO_UDP, netip.AddrPortFrom(a, uint16(f.Port)))
	}
	for _, p := range w.Ports {
		if p.At.IsSingleIP() && p.At.Addr().Is6() == r.v6 && desired.IsPublished(p) && !desired.IsOwnPort(w, p) {
			f.Perimeter.Shield(r.Table, p.Protocol, netip.AddrPortFrom(p.At.Addr(), p.Published))
		}
	}
}

// tableBuilder is a table that is being filled.
type tableBuilder struct {
	*ruleset.Table
	v6       bool
	networks map[string]desired.Network
	subnets  []netip.Prefix      // see desired.Subnets
	local    map[netip.Addr]bool // addresses of tasks on this node
}

// HeldDestinations returns the destinations whose connections wait for an endpoint, with the
// service ID of each.
func HeldDestinations(w *desired.Want) map[hold.Destination]string {
	if w == nil {
		return nil
	}
	m := make(map[hold.Destination]string)
	for _, p := range w.Ports {
		if p.OnDemand != "" && len(p.Endpoints) == 0 {
			m[hold.Destination{Protocol: p.Protocol, Port: p.Published}] = p.OnDemand
		}
	}
	for _, s := range w.Services.All() {
		if s.OnDemand != "" && len(s.Endpoints) == 0 {
			for _, a := range s.Virtual {
				m[hold.Destination{Virtual: a.Unmap()}] = s.OnDemand
			}
		}
	}
	return m
}

// putPorts adds the published ports and their endpoints.
func (r *tableBuilder) putPorts(w *desired.Want, waiting map[hold.Destination]string) {
	limits, sticky := portLimits(w, r.v6), make(map[desired.PortKey]bool)
	for _, p := range w.Ports {
		if p.Sticky {
			sticky[desired.KeyOf(p)] = true
		}
	}
	for key, endpoints := range desired.PortEndpoints(w, r.v6) {
		l, isLimited := limits[key]
		if !isLimited {
			l = unlimited(r.v6)
		}
		switch {
		case waiting[hold.Destination{Protocol: key.Protocol, Port: key.Port}] != "":
			ruleset.HoldPort(r.Table, key.Protocol, key.Port, l.at, l.clients)
		case sticky[key]:
			ruleset.PutStickyPort(r.Table, key.Protocol, key.Port, endpoints, l.at, l.clients)
		case isLimited:
			r.PutLimitedPort(key.Protocol, key.Port, endpoints, l.at, l.clients)
		default:
			r.PutPort(key.Protocol, key.Port, endpoints)
		}
		for _, e := range endpoints {
			if r.local[e.Addr()] {
				r.PutTarget(key.Protocol, e)
			}
		}
	}
}

// putVirtual adds the VIPs and their endpoints.
func (r *tableBuilder) putVirtual(w *desired.Want, waiting map[hold.Destination]string) {
	for virtual, endpoints := range desired.VIPEndpoints(w, r.v6) {
		if waiting[hold.Destination{Virtual: virtual}] != "" {
			ruleset.HoldVirtual(r.Table, virtual)
			continue
		}
		r.PutVirtual(virtual, endpoints)
		for _, e := range endpoints {
			if r.local[e] {
				r.PutItself(e, virtual)
			}
		}
	}
	for _, t := range desired.Translations(w, r.v6) {
		ruleset.PutVirtualPort(r.Table, t.Protocol, t.Virtual, t.Endpoints, t.Sticky)
		for _, e := range t.Endpoints {
			if r.local[e.Addr()] {
				r.PutItself(e.Addr(), t.Virtual.Addr())
			}
		}
	}
}

// ingressAddrs returns the addresses that published ports route to.
func (r *tableBuilder) ingressAddrs(attachments []desired.Attachment) (addrs []netip.Addr) {
	for _, a := range attachments {
		if r.networks[a.Network].Ingress {
			addrs = append(addrs, cidr.OfFamily(a.Addrs, r.v6)...)
		}
	}
	return addrs
}

// putNode adds the entries for traffic from another node, and for traffic from tasks to that node.
func (r *tableBuilder) putNode(n desired.Node) {
	mac, own := reserved.NodeMAC(n.Index).HardwareAddr(), r.hostAddrs(n)
	r.PutOrigin(mac, reserved.NodeMark(n.Index))
	for _, a := range own {
		if slices.Contains(n.Found, a) {
			r.PutMachine(a, reserved.NodeMark(n.Index))
		}
	}
	for _, a := range slices.Concat(own, cidr.OfFamily(desired.NodeTaskAddrs(n), r.v6)) {
		r.PutHome(mac, a)
	}
	for _, block := range n.Blocks {
		if block.Addr().Is6() == r.v6 {
			ruleset.PutBlock(r.Table, mac, block.Addr())
		}
	}
	for _, task := range r.ingressAddrs(n.Attachments) {
		for _, client := range own {
			r.PutHairpin(client, task)
		}
	}
}

// hostAddrs returns the node's own addresses. It omits any address in a task subnet, even if the node reports that
// address. Otherwise the node could claim a task's address. The node would then receive that task's traffic, including
// traffic that should be encrypted, and could impersonate the task.
func (r *tableBuilder) hostAddrs(n desired.Node) []netip.Addr {
	return slices.DeleteFunc(cidr.OfFamily(append([]netip.Addr{n.Underlay}, n.Addrs...), r.v6),
		func(a netip.Addr) bool { return cidr.Contains(r.subnets, a) })
}

// putTask adds the permissions of a local task and the ports on which other nodes may reach it.
func (r *tableBuilder) putTask(task desired.Task) {
	for _, addr := range cidr.OfFamily(desired.ConfinedAddrs(task, r.networks), r.v6) {
		r.PutConfined(addr)
	}
	serving := r.ingressAddrs(task.Attachments)
	for _, addr := range cidr.OfFamily(desired.TaskAddrs(task), r.v6) {
		r.local[addr] = true
		for _, at := range serving {
			r.PutHairpin(addr, at)
		}
	}
	for _, at := range serving {
		for _, p := range task.Ports {
			r.PutTarget(p.Protocol, netip.AddrPortFrom(at, p.Port))
		}
	}
}

// encryptedSubnets returns the subnets of the encrypted networks, or nil if all networks are encrypted.
// Legitimate packets from these subnets never use the unencrypted device.
func encryptedSubnets(w *desired.Want, v6 bool) (list []netip.Prefix) {
	if desired.AllEncrypted(w.Networks) {
		return nil
	}
	encrypted := &desired.Want{Networks: slices.DeleteFunc(slices.Clone(w.Networks), func(n desired.Network) bool { return !n.Encrypted })}
	return desired.Subnets(encrypted, v6)
}

// allowedPairs returns the pairs of prefixes, in one family, that may communicate: the subnets
// within each user-defined network, and the probe endpoints of Plane.Obstructed.
func allowedPairs(w *desired.Want, v6 bool) (pairs [][2]netip.Prefix) {
	outermost := make(map[netip.Prefix]bool)
	for _, p := range desired.Subnets(w, v6) {
		outermost[p] = true
	}
	for _, n := range w.Networks {
		if n.Ingress {
			continue
		}
		var own []netip.Prefix
		for _, p := range n.Subnets {
			if outermost[p.Masked()] {
				own = append(own, p.Masked())
			}
		}
		for _, from := range own {
			for _, to := range own {
				pairs = append(pairs, [2]netip.Prefix{from, to})
			}
		}
	}
	ends := ProbeTasks()
	for i, end := range ends {
		from, to := cidr.OfFamily(desired.TaskAddrs(end), v6)[0], cidr.OfFamily(desired.TaskAddrs(ends[1-i]), v6)[0]
		pairs = append(pairs, [2]netip.Prefix{cidr.Host(from), cidr.Host(to)})
	}
	return pairs
}

// limits restricts a port to certain node addresses and clients, as prefixes of one family.
type limits struct {
	at      netip.Prefix
	clients []netip.Prefix
}

// unlimited returns limits that allow all clients on all addresses of the family.
func unlimited(v6 bool) limits {
	all := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	if v6 {
		all = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	return limits{at: all, clients: []netip.Prefix{all}}
}

// portLimits returns the limits of the ports that are restricted to some clients or to some
// addresses of the family.
func portLimits(w *desired.Want, v6 bool) map[desired.PortKey]limits {
	m := make(map[desired.PortKey]limits)
	all := unlimited(v6)
	for _, p := range w.Ports {
		l := all
		if p.At.IsValid() && p.At.Addr().Is6() == v6 {
			l.at = p.At
		}
		if len(p.Allow) > 0 {
			l.clients = cidr.Outermost(slices.DeleteFunc(slices.Clone(p.Allow), func(c netip.Prefix) bool { return c.Addr().Is6() != v6 }))
		}
		if l.at != all.at || len(p.Allow) > 0 {
			m[desired.KeyOf(p)] = l
		}
	}
	return m
}

// ProbeTasks returns the two tasks that the firewall probe simulates. Their addresses are not used
// elsewhere on a node.
func ProbeTasks() (ends [2]desired.Task) {
	for i := range ends {
		addrs := []netip.Addr{
			netip.AddrFrom4([4]byte{169, 254, 1, byte(2 + i)}),
			netip.MustParseAddr(fmt.Sprintf("fd6d:7573:7465:7201::%d", 2+i)),
		}
		ends[i] = desired.Task{ID: fmt.Sprintf("probe-%d", 1+i), Attachments: []desired.Attachment{{Addrs: addrs}}}
	}
	return ends
}
