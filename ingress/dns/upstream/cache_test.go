package upstream

import (
	"fmt"
	"testing"
	"time"

	"github.com/miekg/dns"
)

const soa = "example.com. 20 SOA ns.example.com. admin.example.com. 1 2 3 4 10"

// TestCacheLifetime checks how long a response is cached, and the remaining TTL that clients get.
func TestCacheLifetime(t *testing.T) {
	for name, tt := range map[string]struct {
		rcode   int
		records []string
		keep    time.Duration
	}{
		"lowest record TTL":           {dns.RcodeSuccess, []string{"example.com. 60 CNAME a.example.com.", "a.example.com. 5 A 192.0.2.9"}, 5 * time.Second},
		"capped at one hour":          {dns.RcodeSuccess, []string{"example.com. 604800 A 192.0.2.9"}, maxTTL},
		"zero TTL":                    {dns.RcodeSuccess, []string{"example.com. 0 A 192.0.2.9"}, 0},
		"NXDOMAIN":                    {dns.RcodeNameError, []string{soa}, 10 * time.Second},
		"no records of the type":      {dns.RcodeSuccess, []string{soa}, 10 * time.Second},
		"dangling CNAME":              {dns.RcodeSuccess, []string{"example.com. 7 CNAME a.example.com.", soa}, 7 * time.Second},
		"NXDOMAIN without SOA":        {dns.RcodeNameError, nil, 0},
		"negative TTL capped at 30 s": {dns.RcodeNameError, []string{"example.com. 999 SOA ns.example.com. admin.example.com. 1 2 3 4 999"}, maxNegativeTTL},
		"SERVFAIL is not cached":      {dns.RcodeServerFailure, nil, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{first: always(tt.rcode, tt.records...)}}
			bubble(t, s, Config{}, func(fw *Forwarder) {
				send(t, fw, twoServerClient, query("example.com.", dns.TypeA))
				if s.takeQueried(); tt.keep > 0 {
					time.Sleep(tt.keep - time.Second)
					m, took := send(t, fw, twoServerClient, query("EXAMPLE.com.", dns.TypeA))
					if queried := s.takeQueried(); len(queried) > 0 || took > 0 {
						t.Errorf("queried %q again after %s, want a cache hit", queried, tt.keep-time.Second)
					}
					for _, rr := range append(m.Answer, m.Ns...) {
						if tt.keep != maxNegativeTTL && tt.keep != maxTTL && rr.Header().Ttl > 60-uint32((tt.keep-time.Second)/time.Second) {
							t.Errorf("the TTL of %v was not decremented", rr)
						}
					}
					time.Sleep(time.Second)
				}
				send(t, fw, twoServerClient, query("example.com.", dns.TypeA))
				if queried := s.takeQueried(); len(queried) == 0 {
					t.Errorf("no new upstream query after %s", tt.keep)
				}
			})
		})
	}
}

// TestCacheKeysAreDistinct checks that different queries do not share a cache entry.
func TestCacheKeysAreDistinct(t *testing.T) {
	s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{
		first: always(dns.RcodeSuccess, "example.com. 60 A 192.0.2.9"), second: always(dns.RcodeSuccess, "example.com. 60 A 192.0.2.8"),
	}}
	bubble(t, s, Config{}, func(fw *Forwarder) {
		signed, unchecked := query("example.com.", dns.TypeA), query("example.com.", dns.TypeA)
		signed.SetEdns0(4096, true)
		unchecked.CheckingDisabled = true
		elsewhere, others := twoServerClient, twoServerClient
		elsewhere.Netns = "another"
		others.Servers = others.Servers[1:]
		for name, a := range map[string]struct {
			from  Source
			query *dns.Msg
		}{
			"original query":    {twoServerClient, query("example.com.", dns.TypeA)},
			"another type":      {twoServerClient, query("example.com.", dns.TypeAAAA)},
			"another name":      {twoServerClient, query("example.org.", dns.TypeA)},
			"signatures":        {twoServerClient, signed},
			"unchecked":         {twoServerClient, unchecked},
			"another namespace": {elsewhere, query("example.com.", dns.TypeA)},
			"other servers":     {others, query("example.com.", dns.TypeA)},
		} {
			if send(t, fw, a.from, a.query); len(s.takeQueried()) == 0 {
				t.Errorf("%s was served from another query's cache entry", name)
			}
		}
	})
}

// TestCacheIsBounded checks that queries for random names evict only entries that never had a cache hit.
func TestCacheIsBounded(t *testing.T) {
	s := &servers{handlers: map[string]func(string, *dns.Msg) []*dns.Msg{first: func(_ string, q *dns.Msg) []*dns.Msg {
		return []*dns.Msg{answer(q, 0, q.Question[0].Name+" 3600 A 192.0.2.9")}
	}}}
	const size = 64 << 10
	bubble(t, s, Config{CacheSize: size}, func(fw *Forwarder) {
		for range 2 {
			for i := range 50 {
				send(t, fw, twoServerClient, query(fmt.Sprintf("wanted%d.example.com.", i), dns.TypeA))
			}
		}
		for i := range 2000 {
			send(t, fw, twoServerClient, query(fmt.Sprintf("random%d.example.com.", i), dns.TypeA))
		}
		if got := fw.cache.fresh.bytes + fw.cache.wanted.bytes; got > size || got < size/2 {
			t.Errorf("the cache has %d bytes, the limit is %d", got, size)
		}
		if n := fw.cache.fresh.Len() + fw.cache.wanted.Len(); n != len(fw.cache.entries) {
			t.Errorf("%d entries in the lists, %d in the map", n, len(fw.cache.entries))
		}
		s.takeQueried()
		for i := range 50 {
			send(t, fw, twoServerClient, query(fmt.Sprintf("wanted%d.example.com.", i), dns.TypeA))
		}
		if queried := s.takeQueried(); len(queried) > 0 {
			t.Errorf("%d reused entries were evicted", len(queried))
		}
		for i := range 2000 {
			send(t, fw, twoServerClient, query(fmt.Sprintf("often%d.example.com.", i/2), dns.TypeA))
		}
		if got := fw.cache.fresh.bytes + fw.cache.wanted.bytes; got > size {
			t.Errorf("the cache has %d bytes, the limit is %d", got, size)
		}
		send(t, fw, twoServerClient, query("new.example.com.", dns.TypeA))
		s.takeQueried()
		if send(t, fw, twoServerClient, query("new.example.com.", dns.TypeA)); len(s.takeQueried()) > 0 {
			t.Error("reused entries keep a new entry out of the cache")
		}
	})
}
