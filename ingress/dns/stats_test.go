package dns

import (
	"testing"

	"github.com/miekg/dns"
)

func TestQueriesAreCountedByResult(t *testing.T) {
	r := newOfflineResolver(t, 1)
	for name, kind := range map[string]uint16{"web.": dns.TypeA, "many.": dns.TypeA, "example.org.": dns.TypeA, "zone.": dns.TypeAXFR} {
		packet, err := new(dns.Msg).SetQuestion(name, kind).Pack()
		if err != nil {
			t.Fatal(err)
		}
		r.respond(t, packet, false)
	}
	r.count.forwarding(func(*dns.Msg) {})(failure(new(dns.Msg), dns.RcodeNameError))
	got := r.count.stats()
	if want := (Stats{Cluster: 2, Forwarded: 1, Failed: 1, Refused: 1, Upstream: got.Upstream}); got != want || got.Upstream.Count != 2 {
		t.Errorf("%+v, want %+v", got, want)
	}
}
