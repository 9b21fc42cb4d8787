package names

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/muster/muster/internal/kube/kubename"
)

// answerDomain answers a question about a name in the Kubernetes domain. The name must be normalized. If the name does
// not exist, a pod gets a negative response, and the query of any other client is forwarded.
func (t *Table) answerDomain(c *Client, q dns.Question, name string) Answer {
	if dashed, ok := strings.CutSuffix(name, ".pod."+kubename.Domain); ok && c.Pod && strings.Count(dashed, ".") == 1 {
		if addr, ok := parseDashed(dashed[:strings.Index(dashed, ".")]); ok {
			return addresses(q, []addrList{{addrs: []netip.Addr{addr}, ttl: ttl}})
		}
	}
	// The longest name is _PORT._PROTOCOL.SERVICE.NAMESPACE.svc.DOMAIN.
	const maxPrefix = 2
	var prefix []string
	for len(prefix) <= maxPrefix {
		if b := t.balancer(c, name); b != nil {
			return b.answerBalancer(q, prefix)
		}
		label, rest, _ := strings.Cut(name, ".")
		prefix, name = append(prefix, label), rest
	}
	return Answer{Ours: c.Pod, Rcode: dns.RcodeNameError}
}

// inDomain reports whether a normalized name is in the Kubernetes domain.
func inDomain(name string) bool {
	return name == kubename.Domain || strings.HasSuffix(name, "."+kubename.Domain)
}

// balancer returns the balancer (Kubernetes Service) with that name in the client's networks, or nil.
func (t *Table) balancer(c *Client, name string) *Service {
	for _, id := range c.Networks {
		if n := t.networks[id]; n != nil {
			if s, ok := n.services.Get([]byte(name)); ok && s.Balancer {
				return s
			}
		}
	}
	if c.Pod {
		return builtinServices[name]
	}
	return nil
}

// builtinServices are the Services that every pod can resolve, by name.
var builtinServices = func() map[string]*Service { //nolint:gochecknoglobals // never modified
	all := make(map[string]*Service)
	for _, b := range kubename.BuiltinServices() {
		s := &Service{Key: Key{Name: kubename.Host(b.Namespace, b.Name)}, Balancer: true, Virtual: []netip.Addr{netip.MustParseAddr(b.Address)}}
		for _, p := range b.Ports {
			s.Ports = append(s.Ports, Port{Name: p.Name, Protocol: p.Protocol, Port: p.Number})
		}
		all[s.Name] = s
	}
	return all
}()

// answerBalancer answers a question about a name in the balancer's domain. That name is the labels in prefix, followed
// by the balancer's name.
func (s *Service) answerBalancer(q dns.Question, prefix []string) Answer {
	var all []addrList
	var ports []Port
	switch {
	case s.CNAME != "" && len(prefix) == 0:
		return Answer{Ours: true, Alias: &dns.CNAME{
			Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeCNAME, Class: dns.ClassINET, Ttl: ttl}, Target: dns.Fqdn(s.CNAME),
		}}
	case len(prefix) == 0 && len(s.Virtual) > 0:
		all, ports = []addrList{{addrs: s.Virtual, ttl: ttl}}, s.Ports
	case len(prefix) == 0:
		all, ports = resolution{}.addrsOf(s.Endpoints), s.Ports
	case len(prefix) == 1:
		all = s.named(prefix[0])
	default:
		ports = slices.DeleteFunc(slices.Clone(s.Ports), func(p Port) bool { return prefix[0] != "_"+p.Name || prefix[1] != "_"+p.Protocol })
	}
	if len(all) > 0 && q.Qtype != dns.TypeSRV {
		a := addresses(q, all)
		a.Records = dns.Dedup(a.Records, nil) // endpoints with different ports can share an address
		return a
	}
	srv := s.balancerSRV(q.Name, ports)
	switch {
	case len(all)+len(srv.Records) == 0:
		return Answer{Ours: true, Rcode: dns.RcodeNameError}
	case q.Qtype == dns.TypeSRV:
		return srv
	}
	return Answer{Ours: true}
}

// named returns the addresses of the endpoints whose hostname or dashed address equals the label.
func (s *Service) named(label string) (all []addrList) {
	addr, isAddr := parseDashed(label)
	for _, e := range s.Endpoints {
		switch {
		case e.Hostname != "" && strings.EqualFold(e.Hostname, label):
			all = append(all, addrList{addrs: e.Addrs, ttl: ttlEndpoint})
		case isAddr && slices.Contains(e.Addrs, addr):
			all = append(all, addrList{addrs: []netip.Addr{addr}, ttl: ttlEndpoint})
		}
	}
	return all
}

// balancerSRV returns the SRV records for some of a balancer's ports. A headless balancer does not translate ports, so
// its records have each endpoint's target port.
func (s *Service) balancerSRV(name string, ports []Port) Answer {
	a := Answer{Ours: true}
	for _, p := range ports {
		if len(s.Virtual) > 0 {
			a.addSRV(name, dns.Fqdn(s.Name), p.Port, addrList{s.Virtual, ttl})
			continue
		}
		i := slices.Index(s.Ports, p)
		for _, e := range s.Endpoints {
			if i < len(e.Targets) && e.Targets[i] != 0 && len(e.Addrs) > 0 {
				a.addSRV(name, dns.Fqdn(e.label(e.Addrs[0])+"."+s.Name), e.Targets[i], e.labeled())
			}
		}
	}
	// A headless balancer without ports gets SRV records with port 0, so that its pods can discover each other.
	if len(s.Ports)+len(s.Virtual) == 0 && strings.EqualFold(dns.Fqdn(s.Name), name) {
		for _, e := range s.Endpoints {
			if len(e.Addrs) > 0 {
				a.addSRV(name, dns.Fqdn(e.label(e.Addrs[0])+"."+s.Name), 0, e.labeled())
			}
		}
	}
	a.Extra = dns.Dedup(a.Extra, nil)
	return a
}

// label returns the DNS label of one of the endpoint's addresses, within the balancer's domain.
func (e Endpoint) label(addr netip.Addr) string {
	return cmp.Or(e.Hostname, strings.NewReplacer(".", "-", ":", "-").Replace(addr.String()))
}

// labeled returns the addresses that share a label with the endpoint's first address: all addresses if the endpoint has
// a hostname, and otherwise only the first.
func (e Endpoint) labeled() addrList {
	if e.Hostname == "" {
		return addrList{e.Addrs[:1], ttlEndpoint}
	}
	return addrList{e.Addrs, ttlEndpoint}
}

// parseDashed parses an address that has dashes instead of dots or colons.
func parseDashed(label string) (netip.Addr, bool) {
	addr, err := netip.ParseAddr(strings.ReplaceAll(label, "-", "."))
	if err != nil {
		addr, err = netip.ParseAddr(strings.ReplaceAll(label, "-", ":"))
	}
	return addr, err == nil && addr.Zone() == ""
}
