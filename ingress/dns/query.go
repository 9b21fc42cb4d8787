package dns

import (
	"math/rand/v2"

	"github.com/miekg/dns"

	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/ingress/dns/upstream"
)

const (
	// defaultUDPSize is the maximum UDP response size for a client that does not advertise one. maxUDPSize is the size
	// that we allow and advertise. It can be large, because all of this traffic stays on one host.
	defaultUDPSize = dns.MinMsgSize
	maxUDPSize     = 4096
	headerLen      = 12
	// maxAliases limits a chain of aliases in the table, which may form a loop.
	maxAliases = 8
)

// handleQuery calls reply exactly once with the response to a client's packet. The response is nil if the packet must
// not be answered. The call happens immediately, or later from another goroutine. If stream is set, only the DNS format
// limits the response size.
func (r *resolver) handleQuery(client string, packet []byte, stream bool, reply func([]byte)) {
	q := new(dns.Msg)
	err := q.Unpack(packet)
	if len(packet) < headerLen || q.Response {
		reply(nil) // do not answer a packet that is itself a response: that could loop forever
		return
	}
	size := dns.MaxMsgSize
	if !stream {
		size = udpSizeLimit(q)
	}
	send := func(m *dns.Msg) { reply(pack(m, q, size)) }
	if rcode := validateQuery(q, err); rcode != dns.RcodeSuccess {
		r.count.refused.Add(1)
		send(failure(q, rcode))
		return
	}
	t := r.table.Load()
	c := t.Client(client)
	if c == nil {
		reply(nil) // the client is being added or removed
		return
	}
	r.resolve(t, c, q, maxAliases, send)
}

// resolve calls send exactly once with the response to a valid query. It follows at most the given number of aliases.
func (r *resolver) resolve(t *names.Table, c *names.Client, q *dns.Msg, aliases int, send func(*dns.Msg)) {
	switch a := t.Answer(c, q.Question[0]); {
	case a.Alias != nil && q.Question[0].Qtype != dns.TypeCNAME && aliases == 0:
		r.count.failed.Add(1)
		send(failure(q, dns.RcodeServerFailure))
	case a.Alias != nil && q.Question[0].Qtype != dns.TypeCNAME:
		// Stub resolvers do not follow an alias. They expect the target's records in the same response.
		target := q.Copy()
		target.Question[0].Name = a.Alias.Target
		r.resolve(t, c, target, aliases-1, func(m *dns.Msg) {
			m.Question, m.Answer, m.AuthenticatedData = q.Question, append([]dns.RR{a.Alias}, m.Answer...), false
			send(m)
		})
	case a.Ours:
		r.count.cluster.Add(1)
		send(compose(q, a))
	case c.Internal:
		r.count.refused.Add(1)
		send(failure(q, dns.RcodeRefused))
	default:
		r.others.Answer(upstream.Source{Client: c.ID, Netns: c.Netns, Servers: c.Upstreams}, q, r.count.forwarding(send))
	}
}

// validateQuery validates a query. It returns RcodeSuccess if the query is valid.
func validateQuery(q *dns.Msg, unpack error) int {
	switch opt := q.IsEdns0(); {
	case unpack != nil:
		return dns.RcodeFormatError
	case q.Opcode != dns.OpcodeQuery:
		return dns.RcodeNotImplemented
	case len(q.Question) != 1:
		return dns.RcodeFormatError
	case opt != nil && opt.Version() != 0:
		return dns.RcodeBadVers
	case q.Question[0].Qtype == dns.TypeAXFR || q.Question[0].Qtype == dns.TypeIXFR:
		return dns.RcodeRefused
	}
	return dns.RcodeSuccess
}

// udpSizeLimit returns the largest UDP response that the client accepts.
func udpSizeLimit(q *dns.Msg) int {
	if opt := q.IsEdns0(); opt != nil {
		return min(max(int(opt.UDPSize()), defaultUDPSize), maxUDPSize)
	}
	return defaultUDPSize
}

func failure(q *dns.Msg, rcode int) *dns.Msg {
	m := new(dns.Msg)
	m.SetRcode(q, rcode)
	m.RecursionAvailable = true
	if len(q.Question) > 1 {
		m.Question = nil
	}
	return m
}

// compose builds the response for a local answer, with its records shuffled.
func compose(q *dns.Msg, a names.Answer) *dns.Msg {
	m := new(dns.Msg)
	m.SetRcode(q, a.Rcode)
	m.Authoritative, m.RecursionAvailable = true, true
	m.Answer, m.Extra = a.Records, a.Extra
	if a.Alias != nil {
		m.Answer = []dns.RR{a.Alias}
	}
	rand.Shuffle(len(m.Answer), func(i, j int) {
		m.Answer[i], m.Answer[j] = m.Answer[j], m.Answer[i]
	})
	return m
}

// pack encodes a response, truncated to size.
func pack(m, q *dns.Msg, size int) []byte {
	if opt := q.IsEdns0(); opt != nil {
		m.SetEdns0(maxUDPSize, opt.Do())
	}
	m.Compress = true
	m.Truncate(size)
	raw, err := m.Pack()
	if err == nil {
		return raw
	}
	raw, _ = failure(q, dns.RcodeServerFailure).Pack()
	return raw
}
