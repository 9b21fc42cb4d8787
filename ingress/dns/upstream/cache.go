package upstream

import (
	"container/list"
	"time"

	"github.com/miekg/dns"
)

const (
	maxTTL         = time.Hour
	maxNegativeTTL = 30 * time.Second // short, because a missing name may be created soon
	// maxEntrySize is the size of the largest cached response. entryOverhead is the additional cost of
	// each entry.
	maxEntrySize  = 8 << 10
	entryOverhead = 200
)

// cache stores packed responses, up to size bytes. Entries that were never hit are evicted first, so a client that
// queries random names does not evict the entries that other clients use.
type cache struct {
	size    int
	entries map[key]*list.Element
	fresh   segment // requested once
	wanted  segment // requested more than once
}

type segment struct {
	list.List // most recently used first

	bytes int
}

type entry struct {
	key
	raw    []byte
	stored time.Time
	until  time.Time
	in     *segment
}

func newCache(size int) *cache { return &cache{size: size, entries: make(map[key]*list.Element)} }

// get returns a cached response with its remaining TTLs, or nil.
func (c *cache) get(k key, now time.Time) *dns.Msg {
	el := c.entries[k]
	if el == nil {
		return nil
	}
	e := el.Value.(*entry) //nolint:forcetypeassert // the list contains only entries
	m := new(dns.Msg)
	if !now.Before(e.until) || m.Unpack(e.raw) != nil {
		c.drop(el)
		return nil
	}
	c.drop(el)
	c.push(&c.wanted, e)
	age := uint32(now.Sub(e.stored) / time.Second)
	for _, section := range [][]dns.RR{m.Answer, m.Ns, m.Extra} {
		for _, rr := range section {
			rr.Header().Ttl -= min(age, rr.Header().Ttl)
		}
	}
	return m
}

// put stores a response if it is cacheable.
func (c *cache) put(k key, m *dns.Msg, now time.Time) {
	keep := lifetime(m)
	if keep <= 0 {
		return
	}
	m.Compress = true
	raw, err := m.Pack()
	if err != nil || len(raw) > maxEntrySize {
		return
	}
	if old := c.entries[k]; old != nil {
		c.drop(old)
	}
	c.push(&c.fresh, &entry{key: k, raw: raw, stored: now, until: now.Add(keep)})
}

// push adds an entry to the front of a segment and evicts entries as needed. The segment c.wanted may use up to three
// quarters of the cache.
func (c *cache) push(to *segment, e *entry) {
	e.in = to
	to.bytes += len(e.raw) + entryOverhead
	c.entries[e.key] = to.PushFront(e)
	for c.wanted.bytes > c.size/4*3 {
		c.drop(c.wanted.Back())
	}
	for c.fresh.bytes+c.wanted.bytes > c.size && c.fresh.Len() > 0 {
		c.drop(c.fresh.Back())
	}
}

func (c *cache) drop(el *list.Element) {
	e := el.Value.(*entry) //nolint:forcetypeassert // the list contains only entries
	e.in.Remove(el)
	e.in.bytes -= len(e.raw) + entryOverhead
	delete(c.entries, e.key)
}

// lifetime returns how long a response may be cached: until its first record expires or, for a
// negative response, for the zone's negative TTL (RFC 2308). 0 means that it is not cacheable.
func lifetime(m *dns.Msg) time.Duration {
	if m.Truncated || m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError {
		return 0
	}
	least := maxTTL
	for _, rr := range m.Answer {
		least = min(least, seconds(rr.Header().Ttl))
	}
	if m.Rcode == dns.RcodeSuccess && hasRecord(m) {
		return least
	}
	for _, rr := range m.Ns {
		if soa, ok := rr.(*dns.SOA); ok {
			return min(least, maxNegativeTTL, seconds(soa.Hdr.Ttl), seconds(soa.Minttl))
		}
	}
	return 0
}

// hasRecord reports whether a response has a record of the requested type. A dangling CNAME does
// not count.
func hasRecord(m *dns.Msg) bool {
	q := m.Question[0].Qtype
	for _, rr := range m.Answer {
		if t := rr.Header().Rrtype; t == q || q == dns.TypeANY {
			return true
		}
	}
	return false
}

func seconds(n uint32) time.Duration { return time.Duration(n) * time.Second }
