package names

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// answerPTR answers a reverse lookup. An address in a cluster network resolves only for clients in
// that network, and is never forwarded upstream.
func (t *Table) answerPTR(c *Client, q dns.Question, addr netip.Addr) Answer {
	a := Answer{Rcode: dns.RcodeNameError}
	for id, n := range t.networks {
		if slices.ContainsFunc(n.Subnets, func(s netip.Prefix) bool { return s.Contains(addr) }) {
			a.Ours = true
		}
		if !slices.Contains(c.Networks, id) {
			continue
		}
		owners, _ := n.owners.Get(addr.AsSlice())
		for _, o := range owners {
			if c.Pod && !o.service.Balancer {
				continue
			}
			a.Ours, a.Rcode = true, dns.RcodeSuccess
			if q.Qtype != dns.TypePTR && q.Qtype != dns.TypeANY {
				continue
			}
			a.Records = append(a.Records, &dns.PTR{
				Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypePTR, Class: dns.ClassINET, Ttl: ttl},
				Ptr: o.name(),
			})
		}
	}
	return a
}

// name returns a name that resolves back to the address.
func (o owner) name() string {
	name := o.service.Name
	switch {
	case o.slot != "":
		name = o.slot + "." + name
	case !o.virtual && len(o.service.Virtual) > 0:
		name = "tasks." + name
	}
	return dns.Fqdn(name)
}

// parseReverseName parses a complete in-addr.arpa or ip6.arpa name into its address.
func parseReverseName(name string) (netip.Addr, bool) {
	if digits, ok := strings.CutSuffix(name, ".in-addr.arpa"); ok {
		parts := strings.Split(digits, ".")
		slices.Reverse(parts)
		addr, err := netip.ParseAddr(strings.Join(parts, "."))
		return addr, err == nil && addr.Is4()
	}
	if digits, ok := strings.CutSuffix(name, ".ip6.arpa"); ok && len(digits) == 63 {
		var b strings.Builder
		for i := len(digits) - 1; i >= 0; i -= 2 {
			if i < len(digits)-1 && digits[i+1] != '.' {
				return netip.Addr{}, false
			}
			b.WriteByte(digits[i])
			if n := (len(digits)-1-i)/2 + 1; n%4 == 0 && n < 32 {
				b.WriteByte(':')
			}
		}
		addr, err := netip.ParseAddr(b.String())
		return addr, err == nil && addr.Is6() && !addr.Is4In6()
	}
	return netip.Addr{}, false
}
