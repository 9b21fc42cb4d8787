// Package flows deletes the conntrack entries that a desired state makes stale, and counts the open
// connections of tasks.
package flows

import (
	"errors"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/conntrack"
	"github.com/muster/muster/ingress/internal/desired"
	"github.com/muster/muster/ingress/internal/kernel"
	"github.com/muster/muster/ingress/internal/netstate"
	"github.com/muster/muster/ingress/internal/set"
	"github.com/muster/muster/ingress/ruleset"
)

// DeleteStale deletes the conntrack entries that a change made stale, so that their clients fail immediately instead of
// waiting for responses. old is the previous desired state, and latest returns the current one. If old is nil,
// DeleteStale checks all entries.
func DeleteStale(k *kernel.Handle, old *desired.Want, latest func() *desired.Want) error {
	c, err := conntrack.Dial()
	if err != nil {
		return err
	}
	// Close in the background, because closing any netfilter socket blocks until the kernel has freed the deleted
	// nftables objects; see ruleset.Apply.
	defer func() { go c.Close() }()
	w := latest()
	now, filters := newClassifier(w, nil), []conntrack.Filter{{}}
	if old != nil {
		now.before = newClassifier(old, nil)
		now.flush(c.Flush)
		filters = now.filters()
	}
	if len(filters) == 0 {
		return nil
	}
	if now.local, err = kernel.LocalAddrs(k); err != nil {
		return err
	}
	for _, f := range filters {
		flows, err := collect(c, f, now.isStale)
		if err != nil {
			return err
		}
		// Check the flows again against the latest desired state, because tasks may have been added meanwhile.
		if is := latest(); is != w && len(flows) > 0 {
			now = newClassifier(is, now.local)
			flows = slices.DeleteFunc(flows, func(f conntrack.Flow) bool { return !now.isStale(&f) })
		}
		if err := deleteAll(c, flows); err != nil {
			return err
		}
	}
	return nil
}

// collect returns the flows that pass the kernel's filter and match. After an error, it returns those found so far.
func collect(c *conntrack.Conn, filter conntrack.Filter, matches func(*conntrack.Flow) bool) (flows []conntrack.Flow, err error) {
	err = c.Each(filter, func(f *conntrack.Flow) {
		if matches(f) {
			flows = append(flows, f.Keep())
		}
	})
	return flows, err
}

// deleteAll deletes the flows that still exist, up to the first error.
func deleteAll(c *conntrack.Conn, flows []conntrack.Flow) error {
	for _, f := range flows {
		if err := c.Delete(f); err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return nil
}

// classifier decides which flows are stale.
type classifier struct {
	subnets []netip.Prefix
	tasks   map[netip.Addr]bool
	// endpoints holds the endpoints of each published UDP port. The virtual field holds the endpoints of each VIP.
	endpoints map[desired.PortKey]map[netip.AddrPort]bool
	virtual   map[netip.Addr]map[netip.Addr]bool
	// targets holds the endpoints of each translated UDP port of a VIP.
	targets map[netip.AddrPort]map[netip.AddrPort]bool
	local   map[netip.Addr]bool
	ports   map[desired.PortKey]desired.Port
	guards  map[netip.Addr]desired.Guard
	outside set.Set[desired.Target]
	// onDown holds the tasks of the down nodes that respond.
	onDown set.Set[netip.Addr]
	relays relays
	// before is the previous state, or nil if it is unknown. Both states may be partial Wants from
	// desired.ChangeOf. Anything that they omit is then unchanged.
	before *classifier
}

func newClassifier(w *desired.Want, local map[netip.Addr]bool) *classifier {
	s := &classifier{
		subnets: desired.AllSubnets(w), tasks: make(map[netip.Addr]bool), local: local,
		endpoints: make(map[desired.PortKey]map[netip.AddrPort]bool), virtual: make(map[netip.Addr]map[netip.Addr]bool),
		ports: make(map[desired.PortKey]desired.Port), guards: desired.PoliciesByAddr(w), targets: udpTargets(w), outside: set.Of(w.Outside),
		onDown: make(set.Set[netip.Addr]), relays: relaysOf(w),
	}
	for _, p := range w.Ports {
		s.ports[desired.KeyOf(p)] = p
	}
	for _, t := range w.Tasks {
		for _, a := range desired.TaskAddrs(t) {
			s.tasks[a.Unmap()] = true
		}
	}
	for _, n := range w.Nodes {
		for _, a := range desired.NodeTaskAddrs(n) {
			s.tasks[a.Unmap()] = true
			if n.Down && !n.Silent {
				s.onDown.Add(a.Unmap())
			}
		}
	}
	udp := *w
	udp.Ports = slices.DeleteFunc(slices.Clone(w.Ports), func(p desired.Port) bool { return p.Protocol != unix.IPPROTO_UDP })
	for _, v6 := range []bool{false, true} {
		for key, list := range desired.PortEndpoints(&udp, v6) {
			for _, e := range list {
				if s.endpoints[key] == nil {
					s.endpoints[key] = make(map[netip.AddrPort]bool)
				}
				s.endpoints[key][e] = true
			}
		}
		for virtual, list := range desired.VIPEndpoints(w, v6) {
			s.virtual[virtual] = make(map[netip.Addr]bool, len(list))
			for _, e := range list {
				s.virtual[virtual][e] = true
			}
		}
	}
	return s
}

// udpTargets returns the endpoints of each translated UDP port of a VIP.
func udpTargets(w *desired.Want) map[netip.AddrPort]map[netip.AddrPort]bool {
	targets := make(map[netip.AddrPort]map[netip.AddrPort]bool)
	for _, t := range slices.Concat(desired.Translations(w, false), desired.Translations(w, true)) {
		if t.Protocol != unix.IPPROTO_UDP {
			continue
		}
		targets[t.Virtual] = make(map[netip.AddrPort]bool, len(t.Endpoints))
		for _, e := range t.Endpoints {
			targets[t.Virtual][e] = true
		}
	}
	return targets
}

// addFormer collects the addresses of former endpoints. For each key, these are the endpoints that are in the first map
// but not in the second.
func addFormer[K comparable](left set.Set[netip.Addr], before, now map[K]map[netip.AddrPort]bool) {
	for key, endpoints := range before {
		for e := range endpoints {
			if !now[key][e] {
				left.Add(e.Addr())
			}
		}
	}
}

// maxFlushes limits the flushes for one change. Each flush walks all flows, so a single dump is cheaper for a large
// change.
const maxFlushes = 8

// flush deletes the stale flows that the kernel can select on its own: flows to removed tasks, and UDP flows through a
// VIP to a former endpoint. It removes those tasks and endpoints from s.before. If a flush fails, its task or endpoint
// stays in s.before, so that the filters method selects the remaining flows.
func (s *classifier) flush(flush func(protocol uint8, called, server netip.Addr) error) {
	type selection struct {
		protocol       uint8
		called, server netip.Addr
		from           map[netip.Addr]bool
	}
	var stale []selection
	for a := range s.before.tasks {
		if !s.tasks[a] {
			stale = append(stale, selection{server: a, from: s.before.tasks})
		}
	}
	for virtual, endpoints := range s.before.virtual {
		for e := range endpoints {
			if !s.virtual[virtual][e] && !s.isTarget(virtual, e) {
				stale = append(stale, selection{unix.IPPROTO_UDP, virtual, e, endpoints})
			}
		}
	}
	if len(stale) > maxFlushes {
		return
	}
	for _, f := range stale {
		if flush(f.protocol, f.called, f.server) == nil {
			delete(f.from, f.server)
		}
	}
}

// isTarget reports whether a translated UDP port of a VIP has the endpoint. A flush cannot select by port, so it would
// also delete that port's valid flows.
func (s *classifier) isTarget(virtual, endpoint netip.Addr) bool {
	for port, targets := range s.targets {
		if port.Addr() != virtual {
			continue
		}
		for target := range targets {
			if target.Addr() == endpoint {
				return true
			}
		}
	}
	return false
}

// filters returns filters for the flows that may have become stale since s.before: flows to removed tasks, UDP flows to
// former endpoints, UDP flows to ports that got their first endpoints, flows to ports whose addresses or allowed
// clients changed, and flows to tasks whose network policy changed.
func (s *classifier) filters() (filters []conntrack.Filter) {
	if s.losesClients() || s.relays.loses(s.before.relays) { // no filter selects flows by client or by mark
		return []conntrack.Filter{{}}
	}
	gone := make(set.Set[netip.Addr])
	for a := range s.before.tasks {
		if !s.tasks[a] {
			gone.Add(a)
		}
	}
	if len(gone) > 0 {
		filters = append(filters, conntrack.Filter{Servers: slices.Collect(maps.Keys(gone))})
	}
	left := make(set.Set[netip.Addr])
	addFormer(left, s.before.endpoints, s.endpoints)
	addFormer(left, s.before.targets, s.targets)
	for virtual, endpoints := range s.before.virtual {
		for e := range endpoints {
			if !s.virtual[virtual][e] {
				left.Add(e)
			}
		}
	}
	if still := left.Minus(gone); len(still) > 0 {
		filters = append(filters, conntrack.Filter{Protocol: unix.IPPROTO_UDP, Servers: still})
	}
	for key, p := range s.ports {
		if before, ok := s.before.ports[key]; ok && !desired.SameLimits(p, before) {
			filters = append(filters, conntrack.Filter{Protocol: key.Protocol, Port: key.Port})
		}
	}
	var guards []netip.Addr
	for task, g := range s.guards {
		if !reflect.DeepEqual(g, s.before.guards[task]) {
			guards = append(guards, task)
		}
	}
	if len(guards) > 0 {
		filters = append(filters, conntrack.Filter{Servers: guards})
	}
	return append(filters, s.newPorts()...)
}

// newPorts returns filters for the UDP flows of ports that just got their first endpoints. It returns one filter per
// port if there are few such ports, and otherwise a single filter for all UDP flows.
func (s *classifier) newPorts() (filters []conntrack.Filter) {
	const few = 2
	for key, endpoints := range s.endpoints {
		if len(endpoints) > 0 && len(s.before.endpoints[key]) == 0 {
			filters = append(filters, conntrack.Filter{Protocol: unix.IPPROTO_UDP, Port: key.Port})
		}
	}
	if len(filters) > few {
		return []conntrack.Filter{{Protocol: unix.IPPROTO_UDP}}
	}
	return filters
}

// isStale reports whether a flow is stale: its task is gone, or its client may no longer reach the published port or
// the task. UDP flows never expire while the client keeps sending. A UDP flow is therefore stale in two more cases.
// Either its task should get no more traffic, or the flow started before the port was published and still goes to the
// node itself.
func (s *classifier) isStale(f *conntrack.Flow) bool {
	server, called, port := f.Server.Addr(), f.Called.Addr(), desired.PortKey{Protocol: f.Protocol, Port: f.Called.Port()}
	switch {
	case isClosed(f):
		return false
	case s.isGone(server), s.isCutOff(f.Client):
		return true
	case s.isRelayed(f):
		return s.hasLostRelay(f)
	case s.local[called] && called != server && s.isBalanced(f) && !desired.PortAllows(s.ports[port], f.Client, called):
		return true
	case s.isDenied(f):
		return true
	case f.Protocol != unix.IPPROTO_UDP:
		return false
	case s.local[called] && called == server:
		return len(s.endpoints[port]) > 0
	case s.local[called]:
		return (s.before == nil || s.before.endpoints[port] != nil) && s.isBalanced(f) && !s.endpoints[port][f.Server]
	default: // a flow through a VIP; called != server excludes direct connections to a task
		return (s.before == nil || s.before.virtual[called] != nil) && called != server && s.isTaskAddr(called) &&
			!s.virtual[called][server] && !s.targets[f.Called][f.Server]
	}
}

// isBalanced reports whether the flow's server is a task or an outside endpoint. Other flows were translated by
// third-party rules.
func (s *classifier) isBalanced(f *conntrack.Flow) bool {
	to := desired.Target{Protocol: f.Protocol, At: f.Server}
	return s.isTaskAddr(f.Server.Addr()) || s.outside.Has(to) || s.before != nil && s.before.outside.Has(to)
}

// isDenied reports whether the destination task's network policy denies the flow's client. The node itself is always
// allowed, for example for health checks.
func (s *classifier) isDenied(f *conntrack.Flow) bool {
	g := s.guards[f.Server.Addr()]
	return len(g.Callers) > 0 && !s.local[f.Client] && !desired.PolicyAllows(g, f.Client, desired.Listener{Protocol: f.Protocol, Port: f.Server.Port()})
}

// isGone reports whether the address no longer belongs to a task. The server of a relayed flow is a VIP.
func (s *classifier) isGone(a netip.Addr) bool {
	if s.before == nil {
		return s.isTaskAddr(a) && !s.tasks[a] && s.virtual[a] == nil
	}
	return s.before.tasks[a] && !s.tasks[a]
}

// isClosed reports whether the flow is a TCP connection that both sides have closed. Clients that connect for each
// request leave many thousands of such entries. Deleting them is unnecessary, because a new connection from the same
// port replaces the entry. In contrast, the entry of a connection that the server reset is not replaced. Such an entry
// exists only if the reset happened before the kernel was configured to delete entries on a reset (see package plan).
func isClosed(f *conntrack.Flow) bool { return f.TCPState == conntrack.TCPTimeWait }

func (s *classifier) isTaskAddr(a netip.Addr) bool {
	for _, p := range s.subnets {
		if p.Contains(a) {
			return true
		}
	}
	return false
}

// MayBeStale reports whether the changes remove a task or an endpoint, publish a port, restrict access to a port or a
// task, or rebuild a table. Such changes can make flows stale.
func MayBeStale(have, want *netstate.State, tables netstate.TableChanges) bool {
	if len(have.Routes.Minus(want.Routes)) > 0 {
		return true
	}
	for _, c := range tables {
		if c.Rebuild != "" || len(c.AddElements[ruleset.Ports])+len(c.AddElements[ruleset.Guarded]) > 0 {
			return true
		}
		for _, name := range []string{ruleset.Endpoints, ruleset.VirtualEndpoints, ruleset.VirtualTargets, ruleset.Hairpin, ruleset.Homes, ruleset.PortClients, ruleset.PortAddresses, ruleset.Callers} {
			if len(c.DelElements[name]) > 0 {
				return true
			}
		}
	}
	return false
}
