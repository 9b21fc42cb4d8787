package ingress

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/ingress/census"
	"github.com/muster/muster/ingress/conntrack"
	"github.com/muster/muster/ingress/ruleset"
)

// Connections counts the TCP connections that still lead to the addresses of a
// task on this node, whatever address was called and from wherever they came
// in, but for those of the task to itself. It is what a drain waits to become
// zero. UDP has no connections and is not counted. Where the node has many flows
// it takes seconds, see package census.
func (p *Plane) Connections(ctx context.Context, addrs []netip.Addr) (total int, err error) {
	counts, err := p.census.Count(ctx, addrs)
	for _, n := range counts {
		total += n
	}
	return total, err
}

// connections counts the TCP connections to each of the addresses: those whose
// replies come from there, whether the connection was translated here, by
// another node, or not at all. cost is what that took of a core.
func connections(in func(func(*kernel) error) error, addrs []netip.Addr) (n map[netip.Addr]int, cost time.Duration, err error) {
	n = make(map[netip.Addr]int)
	runtime.LockOSThread() // its time is measured
	defer runtime.UnlockOSThread()
	err = in(func(*kernel) error {
		began := census.ThreadTime()
		defer func() { cost = census.ThreadTime() - began }()
		return eachFlow(conntrack.Filter{Protocol: unix.IPPROTO_TCP, Servers: addrs}, func(f *conntrack.Flow) {
			if connected(f) {
				n[f.Server.Addr()]++
			}
		})
	})
	return n, cost, err
}

// connected reports whether the flow is a TCP connection that data may still
// flow on, and of somebody else than the task: one that calls its own service
// may be its own client for as long as it runs.
func connected(f *conntrack.Flow) bool {
	return f.IsOpen() && f.Client != f.Server.Addr()
}

// eachFlow calls do for each flow that matches. The flow is good until do returns.
func eachFlow(f conntrack.Filter, do func(*conntrack.Flow)) error {
	c, err := conntrack.Dial()
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Each(f, do)
}

// sweepFlows has the kernel forget, now and then, what leads nowhere all the same:
// a packet that was on its way during a change may begin such a flow after it.
func sweepFlows(ctx context.Context, p *Plane) {
	latest := func() *Want { return p.want.Load().without(networksLeftOut(p)) }
	for wait := p.cfg.Resync; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		if p.Index() == 0 {
			continue // the kernel holds nothing yet
		}
		err := p.in(func(k *kernel) error {
			began := census.ThreadTime()
			defer func() { wait = max(p.cfg.Resync, timerShare*(census.ThreadTime()-began)) }()
			return cutStaleFlows(k, nil, latest)
		})
		if err != nil && ctx.Err() == nil {
			p.log.WarnContext(ctx, "connections that lead nowhere may be left", "err", err)
		}
	}
}

// cutStaleFlows makes the kernel forget connections that lead nowhere since it
// holds what latest returns and no longer old, so that clients are told at once
// instead of waiting for answers. With old nil it looks at all of them.
func cutStaleFlows(k *kernel, old *Want, latest func() *Want) error {
	local, err := localAddrs(k)
	if err != nil {
		return err
	}
	w := latest()
	now, filters := newStale(w, local), []conntrack.Filter{{}}
	if old != nil {
		now.before = newStale(old, local)
		filters = now.moved()
	}
	c, err := conntrack.Dial()
	if err != nil {
		return err
	}
	// Closing any socket of netfilter waits for what the change deleted, see ruleset.Apply.
	defer func() { go c.Close() }()
	for _, f := range filters {
		var flows []conntrack.Flow
		err := c.Each(f, func(f *conntrack.Flow) {
			if now.is(f) {
				flows = append(flows, f.Keep())
			}
		})
		if err != nil {
			return err
		}
		if is := latest(); is != w && len(flows) > 0 { // tasks may have come meanwhile
			now = newStale(is, local)
			flows = slices.DeleteFunc(flows, func(f conntrack.Flow) bool { return !now.is(&f) })
		}
		for _, f := range flows {
			if err := c.Delete(f); err != nil && !errors.Is(err, unix.ENOENT) {
				return err
			}
		}
	}
	return nil
}

// stale decides which flows lead nowhere.
type stale struct {
	subnets []netip.Prefix
	tasks   map[netip.Addr]bool
	// endpoints are those of each published UDP port, virtual those of each
	// virtual address.
	endpoints map[portKey]map[netip.AddrPort]bool
	virtual   map[netip.Addr]map[netip.Addr]bool
	local     map[netip.Addr]bool
	ports     map[portKey]Port
	guards    map[netip.Addr]Guard
	// before is what was so until now; nil if that is not known. Both may be of a
	// change: what they do not name is as it was.
	before *stale
}

func newStale(w *Want, local map[netip.Addr]bool) *stale {
	s := &stale{
		subnets: w.subnets(), tasks: make(map[netip.Addr]bool), local: local,
		endpoints: make(map[portKey]map[netip.AddrPort]bool), virtual: make(map[netip.Addr]map[netip.Addr]bool),
		ports: make(map[portKey]Port), guards: guarded(w),
	}
	for _, p := range w.Ports {
		s.ports[p.key()] = p
	}
	for _, t := range w.Tasks {
		for _, a := range t.addrs() {
			s.tasks[a.Unmap()] = true
		}
	}
	for _, n := range w.Nodes {
		for _, a := range n.taskAddrs() {
			s.tasks[a.Unmap()] = true
		}
	}
	for _, v6 := range []bool{false, true} {
		for key, list := range published(w, v6) {
			if key.proto != unix.IPPROTO_UDP {
				continue
			}
			for _, e := range list {
				if s.endpoints[key] == nil {
					s.endpoints[key] = make(map[netip.AddrPort]bool)
				}
				s.endpoints[key][e] = true
			}
		}
		for virtual, list := range balanced(w, v6) {
			s.virtual[virtual] = make(map[netip.Addr]bool, len(list))
			for _, e := range list {
				s.virtual[virtual][e] = true
			}
		}
	}
	return s
}

// moved returns which flows may lead elsewhere than they should since what was
// before is no more: those to tasks that are gone, of UDP those to what is an
// endpoint no more, those to a port that was not published before, and those to one
// that is for others now.
func (s *stale) moved() (filters []conntrack.Filter) {
	gone := make(set[netip.Addr])
	for a := range s.before.tasks {
		if !s.tasks[a] {
			gone.add(a)
		}
	}
	if len(gone) > 0 {
		filters = append(filters, conntrack.Filter{Servers: slices.Collect(maps.Keys(gone))})
	}
	left := make(set[netip.Addr])
	for key, endpoints := range s.before.endpoints {
		for e := range endpoints {
			if !s.endpoints[key][e] {
				left.add(e.Addr())
			}
		}
	}
	for virtual, endpoints := range s.before.virtual {
		for e := range endpoints {
			if !s.virtual[virtual][e] {
				left.add(e)
			}
		}
	}
	if still := left.minus(gone); len(still) > 0 {
		filters = append(filters, conntrack.Filter{Protocol: unix.IPPROTO_UDP, Servers: still})
	}
	for key, p := range s.ports {
		if before, ok := s.before.ports[key]; ok && !p.sameLimits(before) {
			filters = append(filters, conntrack.Filter{Protocol: key.proto, Port: key.port})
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

// newPorts returns the UDP flows of ports that have endpoints and had none
// before: those of each port where they are few, or else of all.
func (s *stale) newPorts() (filters []conntrack.Filter) {
	const few = 2
	for key, endpoints := range s.endpoints {
		if len(endpoints) > 0 && len(s.before.endpoints[key]) == 0 {
			filters = append(filters, conntrack.Filter{Protocol: unix.IPPROTO_UDP, Port: key.port})
		}
	}
	if len(filters) > few {
		return []conntrack.Filter{{Protocol: unix.IPPROTO_UDP}}
	}
	return filters
}

// is reports whether the flow leads to a task that is gone, or is of a client that may
// not call the published port or the task any more; or, for UDP, whose flows never end
// by themselves while the client goes on, to one that should get no more, or to the node
// itself from before the port was published.
func (s *stale) is(f *conntrack.Flow) bool {
	server, called, port := f.Server.Addr(), f.Called.Addr(), portKey{f.Protocol, f.Called.Port()}
	switch {
	case over(f):
		return false
	case s.isGone(server):
		return true
	case s.local[called] && called != server && s.isTaskAddr(server) && !s.ports[port].admits(f.Client, called):
		return true
	case s.mayNot(f):
		return true
	case f.Protocol != unix.IPPROTO_UDP:
		return false
	case s.local[called] && called == server:
		return len(s.endpoints[port]) > 0
	case s.local[called]:
		return (s.before == nil || s.before.endpoints[port] != nil) && s.isTaskAddr(server) && !s.endpoints[port][f.Server]
	default: // who calls a task directly is answered by who was called
		return (s.before == nil || s.before.virtual[called] != nil) && called != server && s.isTaskAddr(called) && !s.virtual[called][server]
	}
}

// mayNot reports whether the flow is to a task in its network, of who may not call it.
// The node itself may, as for health checks.
func (s *stale) mayNot(f *conntrack.Flow) bool {
	g := s.guards[f.Server.Addr()]
	return len(g.Callers) > 0 && !s.local[f.Client] && !g.admits(f.Client, Listener{f.Protocol, f.Called.Port()})
}

// isGone reports whether the address was that of a task, and is no more.
func (s *stale) isGone(a netip.Addr) bool {
	if s.before == nil {
		return s.isTaskAddr(a) && !s.tasks[a]
	}
	return s.before.tasks[a] && !s.tasks[a]
}

// over reports whether the flow is one of TCP that both sides have ended. There
// are many thousands of these where clients make connections for each request,
// and each makes way for a new connection from the same port. Not so one that the
// server reset before the kernel was told to forget these (planForwarding).
func over(f *conntrack.Flow) bool { return f.TCPState == conntrack.TCPTimeWait }

func (s *stale) isTaskAddr(a netip.Addr) bool {
	for _, p := range s.subnets {
		if p.Contains(a) {
			return true
		}
	}
	return false
}

func localAddrs(k *kernel) (map[netip.Addr]bool, error) {
	list, err := addrsOf(k.nl, nil)
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	local := make(map[netip.Addr]bool)
	for _, a := range list {
		local[prefix(a.IPNet).Addr()] = true
	}
	return local, nil
}

// movesFlows reports whether the changes take away a task or an endpoint, or
// publish a port, so that flows may lead where they should not.
func movesFlows(have, want *state, tables tableChanges) bool {
	if len(have.routes.minus(want.routes)) > 0 {
		return true
	}
	for _, c := range tables {
		if c.Rebuild != "" || len(c.AddElements[ruleset.Ports])+len(c.AddElements[ruleset.Guarded]) > 0 {
			return true
		}
		for _, set := range []string{ruleset.Endpoints, ruleset.VirtualEndpoints, ruleset.Hairpin, ruleset.PortClients, ruleset.PortAddresses, ruleset.Callers} {
			if len(c.DelElements[set]) > 0 {
				return true
			}
		}
	}
	return false
}
