package ingress

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"

	"github.com/muster/muster/ingress/hold"
	"github.com/muster/muster/ingress/ruleset"
)

// planTable fills the table of one family: published ports, service VIPs and network policy.
func planTable(t *ruleset.Table, w *Want, f facts) *ruleset.Table {
	v6 := t.Family == nftables.TableFamilyIPv6
	r := rules{Table: t, v6: v6, networks: byID(w.Networks), subnets: subnets(w, v6), here: make(map[netip.Addr]bool)}
	for _, p := range r.subnets {
		r.PutSubnet(p)
	}
	for _, pair := range together(w, r.v6) {
		r.PutTogether(pair[0], pair[1])
	}
	for _, p := range apartEncrypted(w, r.v6) {
		r.PutEncrypted(p)
	}
	devices := overlays(w, f)
	for _, n := range w.Nodes {
		r.putNode(n)
		for _, o := range devices {
			if end := o.end(n); end.Is6() == r.v6 {
				r.PutPeer(nodeMAC(n.Index).addr(), end)
			}
		}
	}
	for _, task := range w.Tasks {
		r.putTask(task)
	}
	for _, g := range w.Guards {
		r.putGuard(g)
	}
	waiting := onHold(w)
	r.putPorts(w, waiting)
	r.putVirtual(w, waiting)
	return r.Table
}

// rules is a table that is being filled.
type rules struct {
	*ruleset.Table
	v6       bool
	networks map[string]Network
	subnets  []netip.Prefix      // see subnets
	here     map[netip.Addr]bool // addresses of tasks on this node
}

// onHold returns the destinations whose connections wait for an endpoint, with the service ID of
// each.
func onHold(w *Want) map[hold.Destination]string {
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
func (r *rules) putPorts(w *Want, waiting map[hold.Destination]string) {
	limits := limited(w, r.v6)
	for key, endpoints := range published(w, r.v6) {
		l, isLimited := limits[key]
		if !isLimited {
			l = unlimited(r.v6)
		}
		switch {
		case waiting[hold.Destination{Protocol: key.proto, Port: key.port}] != "":
			ruleset.HoldPort(r.Table, key.proto, key.port, l.at, l.clients)
		case isLimited:
			r.PutLimitedPort(key.proto, key.port, endpoints, l.at, l.clients)
		default:
			r.PutPort(key.proto, key.port, endpoints)
		}
		for _, e := range endpoints {
			if r.here[e.Addr()] {
				r.PutTarget(key.proto, e)
			}
		}
	}
}

// putVirtual adds the VIPs and their endpoints.
func (r *rules) putVirtual(w *Want, waiting map[hold.Destination]string) {
	for virtual, endpoints := range balanced(w, r.v6) {
		if waiting[hold.Destination{Virtual: virtual}] != "" {
			ruleset.HoldVirtual(r.Table, virtual)
			continue
		}
		r.PutVirtual(virtual, endpoints)
		for _, e := range endpoints {
			if r.here[e] {
				r.PutItself(e, virtual)
			}
		}
	}
}

// answering returns the addresses that published ports route to.
func (r *rules) answering(attachments []Attachment) (addrs []netip.Addr) {
	for _, a := range attachments {
		if r.networks[a.Network].Ingress {
			addrs = append(addrs, ofFamily(a.Addrs, r.v6)...)
		}
	}
	return addrs
}

// putNode adds the entries for traffic from another node, and for traffic from tasks to that node.
func (r *rules) putNode(n Node) {
	mac, own := nodeMAC(n.Index).addr(), r.machine(n)
	r.PutOrigin(mac, nodeMark(n.Index))
	for _, a := range own {
		if slices.Contains(n.Found, a) {
			r.PutMachine(a, nodeMark(n.Index))
		}
	}
	for _, a := range slices.Concat(own, ofFamily(n.taskAddrs(), r.v6)) {
		r.PutHome(mac, a)
	}
	for _, task := range r.answering(n.Attachments) {
		for _, client := range own {
			r.PutHairpin(client, task)
		}
	}
}

// machine returns the node's own addresses. It drops any address in a task subnet, regardless of
// the node's report. Otherwise the node would receive that task's traffic, including traffic that
// should be encrypted, and could impersonate the task.
func (r *rules) machine(n Node) []netip.Addr {
	return slices.DeleteFunc(ofFamily(append([]netip.Addr{n.Underlay}, n.Addrs...), r.v6),
		func(a netip.Addr) bool { return within(r.subnets, a) })
}

// putTask adds the permissions of a local task and the ports on which other nodes may reach it.
func (r *rules) putTask(task Task) {
	for _, addr := range ofFamily(confined(task, r.networks), r.v6) {
		r.PutConfined(addr)
	}
	answering := r.answering(task.Attachments)
	for _, addr := range ofFamily(task.addrs(), r.v6) {
		r.here[addr] = true
		for _, at := range answering {
			r.PutHairpin(addr, at)
		}
	}
	for _, at := range answering {
		for _, p := range task.Ports {
			r.PutTarget(p.Protocol, netip.AddrPortFrom(at, p.Port))
		}
	}
}

// apartEncrypted returns the subnets of the encrypted networks if only some networks are encrypted.
// Their addresses never send over the unencrypted device.
func apartEncrypted(w *Want, v6 bool) (list []netip.Prefix) {
	if allEncrypted(w.Networks) {
		return nil
	}
	encrypted := &Want{Networks: slices.DeleteFunc(slices.Clone(w.Networks), func(n Network) bool { return !n.Encrypted })}
	return subnets(encrypted, v6)
}

// together returns the pairs of prefixes, in one family, that may communicate: the subnets within
// each user-defined network, and the probe endpoints of Plane.Obstructed.
func together(w *Want, v6 bool) (pairs [][2]netip.Prefix) {
	apart := make(map[netip.Prefix]bool)
	for _, p := range subnets(w, v6) {
		apart[p] = true
	}
	for _, n := range w.Networks {
		if n.Ingress {
			continue
		}
		var own []netip.Prefix
		for _, p := range n.Subnets {
			if apart[p.Masked()] {
				own = append(own, p.Masked())
			}
		}
		for _, from := range own {
			for _, to := range own {
				pairs = append(pairs, [2]netip.Prefix{from, to})
			}
		}
	}
	ends := probeEnds()
	for i, end := range ends {
		from, to := ofFamily(end.addrs(), v6)[0], ofFamily(ends[1-i].addrs(), v6)[0]
		pairs = append(pairs, [2]netip.Prefix{host(from), host(to)})
	}
	return pairs
}

// balanced returns the endpoints of each VIP in one family. They are sorted by address, so that a
// set of endpoints always yields the same state.
func balanced(w *Want, v6 bool) map[netip.Addr][]netip.Addr {
	m := make(map[netip.Addr][]netip.Addr)
	for _, s := range w.Services.All() {
		for _, v := range ofFamily(s.Virtual, v6) {
			m[v] = append(m[v], ofFamily(s.Endpoints, v6)...)
			slices.SortFunc(m[v], netip.Addr.Compare)
			m[v] = slices.Compact(m[v])
		}
	}
	return m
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

// limited returns the limits of the ports that are restricted to some clients or to some addresses
// of the family.
func limited(w *Want, v6 bool) map[portKey]limits {
	m := make(map[portKey]limits)
	all := unlimited(v6)
	for _, p := range w.Ports {
		l := all
		if p.At.IsValid() && p.At.Addr().Is6() == v6 {
			l.at = p.At
		}
		if len(p.Allow) > 0 {
			l.clients = outermost(slices.DeleteFunc(slices.Clone(p.Allow), func(c netip.Prefix) bool { return c.Addr().Is6() != v6 }))
		}
		if l.at != all.at || len(p.Allow) > 0 {
			m[p.key()] = l
		}
	}
	return m
}

// admits reports whether the client may connect to the port at the called address.
func (p Port) admits(client, called netip.Addr) bool {
	within := func(p netip.Prefix) bool { return p.Contains(client) }
	return (!p.At.IsValid() || p.At.Contains(called)) && (len(p.Allow) == 0 || slices.ContainsFunc(p.Allow, within))
}

// sameLimits reports whether both ports allow the same clients on the same addresses.
func (p Port) sameLimits(o Port) bool { return p.At == o.At && slices.Equal(p.Allow, o.Allow) }

// putGuard adds the network policy for the guard's tasks.
func (r *rules) putGuard(g Guard) {
	from := make(map[Listener][]netip.Prefix)
	for _, c := range g.Callers {
		for _, p := range c.From {
			if p.Addr().Is6() == r.v6 {
				from[c.To] = append(from[c.To], p)
			}
		}
	}
	for _, task := range ofFamily(g.Tasks, r.v6) {
		r.PutGuarded(task)
		for to, prefixes := range from {
			for _, p := range outermost(prefixes) {
				r.PutCaller(task, p, to.Protocol, to.Port)
			}
		}
	}
}

// admits reports whether the policy allows the client to connect to the listener.
func (g Guard) admits(client netip.Addr, to Listener) bool {
	return slices.ContainsFunc(g.Callers, func(c Caller) bool {
		return (c.To == Listener{} || c.To == to) && slices.ContainsFunc(c.From, func(p netip.Prefix) bool { return p.Contains(client) })
	})
}

// guarded returns the guards by task address.
func guarded(w *Want) map[netip.Addr]Guard {
	m := make(map[netip.Addr]Guard)
	for _, g := range w.Guards {
		for _, a := range g.Tasks {
			m[a] = g
		}
	}
	return m
}
