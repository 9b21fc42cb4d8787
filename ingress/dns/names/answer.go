package names

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"
)

// Record TTLs, in seconds. Clients must not cache endpoint addresses. An endpoint is removed from all tables before it
// stops, but a client with a cached address would keep connecting to it.
const (
	ttl         = 1
	ttlEndpoint = 0
)

// Answer is a table's response to a question.
type Answer struct {
	// Ours is set if the question is about the cluster. Otherwise the other fields are meaningless,
	// and the question must be forwarded upstream.
	Ours bool
	// Rcode is the DNS response code. Success without records means that the name has records of
	// other types.
	Rcode   int
	Records []dns.RR
	Extra   []dns.RR
	// Alias is set instead of Records if the name is an alias. The caller must resolve its target.
	Alias *dns.CNAME
}

// Answer answers a client's question, with the records in the table's order. The client may be nil if it has been
// removed, in which case no name resolves.
func (t *Table) Answer(c *Client, q dns.Question) Answer {
	if c == nil || q.Qclass != dns.ClassINET && q.Qclass != dns.ClassANY {
		return Answer{}
	}
	name := normalizeName(q.Name)
	if host, ok := c.host(name); ok {
		return addresses(q, []addrList{{addrs: host, ttl: ttl}})
	}
	if addr, ok := parseReverseName(name); ok {
		return t.answerPTR(c, q, addr)
	}
	if inDomain(name) {
		if a := t.answerDomain(c, q, name); a.Ours {
			return a
		}
	}
	if m, ok := t.resolve(c, name); ok {
		return m.answer(q)
	}
	return Answer{}
}

func (c *Client) host(name string) ([]netip.Addr, bool) {
	i := slices.IndexFunc(c.Hosts, func(h Host) bool { return normalizeName(h.Name) == name })
	if i < 0 {
		return nil, false
	}
	return c.Hosts[i].Addrs, true
}

// resolution is the result of resolving a name.
type resolution struct {
	services []*Service
	kind     kind
	// slot, task and hostname select the tasks of an endpoint name. An empty field matches any task.
	slot, task, hostname string
	port                 string // the port in _PORT._PROTOCOL.NAME
	protocol             string
}

type kind int

const (
	service  kind = iota // NAME
	tasks                // tasks.NAME
	allTasks             // all.tasks.NAME
	endpoint             // SLOT.NAME, NAME.SLOT, NAME.SLOT.ID, a hostname
	ports                // _PORT._PROTOCOL.NAME
)

// resolve resolves a name that may end in the name of one of the client's networks. The literal name takes precedence,
// unless only a container has it.
func (t *Table) resolve(c *Client, name string) (resolution, bool) {
	literal, found := t.resolveLiteral(c, name)
	if hasService(literal.services) {
		return literal, true
	}
	for i, id := range c.Networks {
		n := t.networks[id]
		if n == nil || n.Name == "" {
			continue
		}
		short, qualified := strings.CutSuffix(name, "."+normalizeName(n.Name))
		if !qualified {
			continue
		}
		narrowed := *c
		narrowed.Networks = c.Networks[i : i+1]
		if m, ok := t.resolveLiteral(&narrowed, short); ok {
			return m, true
		}
	}
	return literal, found
}

// resolveLiteral resolves a name. The precedence, highest first, is: a service's name or alias, a service's task and SRV
// names, a task's hostname, a container's name. As an exception, a hostname in the client's stack takes precedence over
// other stacks' aliases.
func (t *Table) resolveLiteral(c *Client, name string) (resolution, bool) {
	exact := t.find(c, name)
	if !hasService(exact) {
		if m, ok := t.resolveDotted(c, name); ok && (exact == nil || hasService(m.services)) {
			return m, true
		}
	}
	if hosts := t.findHosts(c, name, exact); hosts != nil {
		return resolution{services: hosts, kind: endpoint, hostname: name}, true
	}
	return resolution{services: exact}, exact != nil
}

// resolveDotted resolves a task or SRV name. A dotted name is a cluster name only if it refers to a known
// service. In SLOT.NAME and NAME.SLOT, SLOT must be a number or an existing slot of the service. For example,
// mail.com may be an external name even if there is a service "mail".
func (t *Table) resolveDotted(c *Client, name string) (resolution, bool) {
	first, rest, dotted := strings.Cut(name, ".")
	if !dotted {
		return resolution{}, false
	}
	if s := t.find(c, rest); s != nil && first == "tasks" {
		return resolution{services: s, kind: tasks}, true
	}
	if m, ok := t.resolveThreeLabels(c, first, rest); ok {
		return m, true
	}
	for _, n := range []struct{ name, slot string }{{rest, first}, {first, rest}} {
		m := resolution{services: t.find(c, n.name), kind: endpoint, slot: n.slot}
		if m.services != nil && m.slot != "" && (isNumber(m.slot) || m.selected() != nil) {
			return m, true
		}
	}
	return resolution{}, false
}

// resolveThreeLabels resolves all.tasks.NAME, _PORT._PROTOCOL.NAME, and NAME.SLOT.ID for an existing task.
func (t *Table) resolveThreeLabels(c *Client, first, rest string) (m resolution, ok bool) {
	switch second, third, _ := strings.Cut(rest, "."); {
	case second == "" || third == "":
	case first == "all" && second == "tasks":
		m = resolution{services: t.find(c, third), kind: allTasks}
	case strings.HasPrefix(first, "_") && strings.HasPrefix(second, "_"):
		m = resolution{services: t.find(c, third), kind: ports, port: first[1:], protocol: second[1:]}
	default:
		m = resolution{services: t.find(c, first), kind: endpoint, slot: second, task: third}
		return m, m.selected() != nil
	}
	return m, m.services != nil
}

// find returns the services in the client's networks that have the given name or alias.
func (t *Table) find(c *Client, name string) (all []*Service) {
	for _, id := range c.Networks {
		n := t.networks[id]
		if n == nil {
			continue
		}
		if s, ok := n.services.Get([]byte(name)); ok {
			all = append(all, s)
		} else if aliased, ok := n.aliases.Get([]byte(name)); ok {
			all = append(all, aliased...)
		}
	}
	if hasService(all) {
		all = slices.DeleteFunc(all, func(s *Service) bool { return s.Container })
	}
	if all = t.inScope(c, name, c.visible(all)); len(all) == 0 {
		return nil
	}
	return all
}

// findHosts returns the services that have a task with the hostname, in any of the client's networks. exact holds the
// services whose name or alias equals that hostname. findHosts returns nil if a service in exact takes precedence.
func (t *Table) findHosts(c *Client, name string, exact []*Service) (all []*Service) {
	for _, id := range c.Networks {
		if n := t.networks[id]; n != nil {
			services, _ := n.hosts.Get([]byte(name))
			all = append(all, services...)
		}
	}
	if all = t.hostsInScope(c, name, c.visible(all)); len(all) == 0 {
		return nil
	}
	precedes := func(s *Service) bool {
		foreignAlias := s.Stack != "" && !c.owns(s) && normalizeName(s.Name) != name
		return !s.Container && (!foreignAlias || !c.owns(all[0]))
	}
	if slices.ContainsFunc(exact, precedes) {
		return nil
	}
	return all
}

// hasService reports whether any match is a real service, as opposed to a standalone container.
func hasService(matches []*Service) bool {
	return slices.ContainsFunc(matches, func(s *Service) bool { return !s.Container })
}

func isNumber(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

// addrList is a list of addresses with their TTL.
type addrList struct {
	addrs []netip.Addr
	ttl   uint32
}

func (m resolution) answer(q dns.Question) Answer {
	var all []addrList
	switch m.kind {
	case ports:
		return m.srv(q)
	case endpoint:
		if all = m.selected(); all == nil {
			return Answer{Ours: true, Rcode: dns.RcodeNameError}
		}
	case allTasks:
		for _, s := range m.services {
			all = slices.Concat(all, m.addrsOf(s.Endpoints), m.addrsOf(s.Unready))
		}
	case service, tasks:
		for _, s := range m.serving() {
			switch {
			case m.kind == service && len(s.Virtual) > 0:
				all = append(all, addrList{addrs: s.Virtual, ttl: ttl})
			case m.kind == service && len(s.Preferred) > 0:
				all = append(all, m.addrsOf(s.Preferred)...)
			default:
				all = append(all, m.addrsOf(s.Endpoints)...)
			}
		}
	}
	return addresses(q, all)
}

// serving returns the services that have endpoints, or all services if none has an endpoint. This matters while a
// service moves between networks, because its name then exists in both.
func (m resolution) serving() []*Service {
	idle := func(s *Service) bool { return len(s.Endpoints) == 0 }
	if serving := slices.DeleteFunc(slices.Clone(m.services), idle); len(serving) > 0 {
		return serving
	}
	return m.services
}

// selected returns the addresses for an endpoint name. Unready tasks count only if no ready task matches. Otherwise a
// replacement or a canary would take the name from a task that is still serving.
func (m resolution) selected() []addrList {
	var ready, unready []addrList
	for _, s := range m.services {
		ready, unready = append(ready, m.addrsOf(s.Endpoints)...), append(unready, m.addrsOf(s.Unready)...)
	}
	if ready != nil {
		return ready
	}
	return unready
}

// addrsOf returns the addresses of the tasks in the list that match the name.
func (m resolution) addrsOf(list []Endpoint) (all []addrList) {
	matches := func(want, have string) bool { return want == "" || strings.EqualFold(want, have) }
	for _, e := range list {
		if len(e.Addrs) > 0 && matches(m.slot, e.Slot) && matches(m.task, e.Task) && matches(m.hostname, e.Hostname) {
			all = append(all, addrList{addrs: e.Addrs, ttl: ttlEndpoint})
		}
	}
	return all
}

// addresses answers with the records of the requested type. An empty answer is valid too.
func addresses(q dns.Question, all []addrList) Answer {
	a := Answer{Ours: true}
	for _, f := range all {
		for _, addr := range f.addrs {
			if rr := address(q.Name, addr.Unmap(), f.ttl); q.Qtype == rr.Header().Rrtype || q.Qtype == dns.TypeANY {
				a.Records = append(a.Records, rr)
			}
		}
	}
	return a
}

func address(name string, addr netip.Addr, seconds uint32) dns.RR {
	h := dns.RR_Header{Name: name, Class: dns.ClassINET, Ttl: seconds}
	if addr.Is4() {
		h.Rrtype = dns.TypeA
		return &dns.A{Hdr: h, A: addr.AsSlice()}
	}
	h.Rrtype = dns.TypeAAAA
	return &dns.AAAA{Hdr: h, AAAA: addr.AsSlice()}
}

// srv answers an SRV question with the port and its targets: the service's VIP, or each endpoint
// that has a name.
func (m resolution) srv(q dns.Question) Answer {
	labels := dns.SplitDomainName(q.Name)
	suffix := strings.Join(labels[2:], ".") + "."
	a := Answer{Ours: true}
	known := false
	for _, s := range m.serving() {
		for _, p := range s.Ports {
			if !strings.EqualFold(p.Protocol, m.protocol) || normalizeName(p.Name) != m.port && strconv.Itoa(int(p.Port)) != m.port {
				continue
			}
			known = true
			if q.Qtype != dns.TypeSRV && q.Qtype != dns.TypeANY {
				continue
			}
			if len(s.Virtual) > 0 {
				a.addSRV(q.Name, suffix, p.Port, addrList{s.Virtual, ttl})
				continue
			}
			for _, e := range s.Endpoints {
				if e.Slot != "" {
					a.addSRV(q.Name, e.Slot+"."+suffix, p.Port, addrList{e.Addrs, ttlEndpoint})
				}
			}
		}
	}
	if !known {
		a.Rcode = dns.RcodeNameError
	}
	return a
}

func (a *Answer) addSRV(name, target string, port uint16, f addrList) {
	a.Records = append(a.Records, &dns.SRV{
		Hdr:    dns.RR_Header{Name: name, Rrtype: dns.TypeSRV, Class: dns.ClassINET, Ttl: f.ttl},
		Weight: 1, Port: port, Target: target,
	})
	for _, addr := range f.addrs {
		a.Extra = append(a.Extra, address(target, addr.Unmap(), f.ttl))
	}
}
