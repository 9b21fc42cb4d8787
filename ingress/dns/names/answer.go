package names

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"
)

// Record TTLs, in seconds. Clients must not cache endpoint addresses: an endpoint is removed from all
// tables before it stops, and no client may still use its address when it does stop.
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
}

// Answer answers a client's question, with the records in the table's order. The client may be nil:
// a removed client resolves no names.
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
	slot     string
	kind     kind
	port     string // the port in _PORT._PROTOCOL.NAME
	protocol string
}

type kind int

const (
	service  kind = iota // NAME
	tasks                // tasks.NAME
	endpoint             // SLOT.NAME, NAME.SLOT
	ports                // _PORT._PROTOCOL.NAME
)

// resolve resolves a name. An exact match wins, unless it is a container that has a service's task or SRV name.
func (t *Table) resolve(c *Client, name string) (resolution, bool) {
	exact := t.find(c, name)
	if !hasService(exact) {
		if m, ok := t.resolveDotted(c, name); ok && (exact == nil || hasService(m.services)) {
			return m, true
		}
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
	if protocol, of, ok := strings.Cut(rest, "."); ok && strings.HasPrefix(first, "_") && strings.HasPrefix(protocol, "_") {
		if s := t.find(c, of); s != nil {
			return resolution{services: s, kind: ports, port: first[1:], protocol: protocol[1:]}, true
		}
	}
	for _, m := range []struct{ name, slot string }{{rest, first}, {first, rest}} {
		s := t.find(c, m.name)
		if s != nil && (isNumber(m.slot) || hasSlot(s, m.slot)) {
			return resolution{services: s, kind: endpoint, slot: m.slot}, true
		}
	}
	return resolution{}, false
}

// find returns the services in the client's networks that have the given name or alias. If any of them has
// endpoints, find omits the services without endpoints. This matters while a service moves between
// networks, because its name then exists in both.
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
	if all = t.inScope(c, name, all); len(all) == 0 {
		return nil
	}
	if serves := func(s *Service) bool { return len(s.Endpoints) > 0 }; len(all) > 1 && slices.ContainsFunc(all, serves) {
		all = slices.DeleteFunc(all, func(s *Service) bool { return !serves(s) })
	}
	return all
}

// hasService reports whether any match is not marked as a container.
func hasService(matches []*Service) bool {
	return slices.ContainsFunc(matches, func(s *Service) bool { return !s.Container })
}

func isNumber(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

func hasSlot(services []*Service, slot string) bool {
	return slices.ContainsFunc(services, func(s *Service) bool {
		return slices.ContainsFunc(s.Endpoints, func(e Endpoint) bool { return normalizeName(e.Slot) == slot })
	})
}

// addrList is a list of addresses with their TTL.
type addrList struct {
	addrs []netip.Addr
	ttl   uint32
}

func (m resolution) answer(q dns.Question) Answer {
	if m.kind == ports {
		return m.srv(q)
	}
	if m.kind == endpoint && !hasSlot(m.services, m.slot) {
		return Answer{Ours: true, Rcode: dns.RcodeNameError}
	}
	var all []addrList
	for _, s := range m.services {
		all = append(all, m.addrsOf(s)...)
	}
	return addresses(q, all)
}

// addrsOf returns the addresses that the name resolves to for one service.
func (m resolution) addrsOf(s *Service) (all []addrList) {
	if m.kind == service && len(s.Virtual) > 0 {
		return []addrList{{addrs: s.Virtual, ttl: ttl}}
	}
	for _, e := range s.Endpoints {
		if m.kind != endpoint || normalizeName(e.Slot) == m.slot {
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
	for _, s := range m.services {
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
