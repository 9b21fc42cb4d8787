package dns

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/muster/muster/ingress/dns/names"
	"github.com/muster/muster/ingress/dns/upstream"
)

// TestAliasesAreResolved checks that the response for an external name has the CNAME record, followed by the records of
// its target.
func TestAliasesAreResolved(t *testing.T) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	go dns.ActivateAndServe(nil, conn, dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) { //nolint:errcheck // fails when conn is closed
		m := new(dns.Msg).SetReply(q)
		m.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 60}, A: net.IPv4(192, 0, 2, 7)}}
		_ = w.WriteMsg(m)
	}))
	const domain = ".shop.svc.cluster.local"
	alias := func(name, target string) names.Service {
		return names.Service{Key: names.Key{Network: "n", Name: name + domain}, Balancer: true, CNAME: target}
	}
	web := service("n", "web"+domain, "10.1.0.2")
	web.Balancer = true
	table, err := names.Empty().Apply(&names.Update{
		Networks: []names.Network{{ID: "n"}},
		Services: []names.Service{web, alias("www", "web"+domain), alias("db", "db.example"), alias("loop", "loop"+domain), alias("lost", "none"+domain)},
		Clients:  []names.Client{{ID: "c", Networks: []string{"n"}, Pod: true, Upstreams: []netip.AddrPort{netip.MustParseAddrPort(conn.LocalAddr().String())}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	r := &resolver{others: upstream.New(upstream.Config{
		Dial: func(ctx context.Context, _, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, conn.LocalAddr().String())
		},
	})}
	r.table.Store(table)
	for _, tt := range []struct {
		name  string
		qtype uint16
		want  string
	}{
		{"www", dns.TypeA, "NOERROR web" + domain + ". 10.1.0.2"},
		{"db", dns.TypeA, "NOERROR db.example. 192.0.2.7"},
		{"db", dns.TypeA, "NOERROR db.example. 192.0.2.7"}, // from the cache
		{"db", dns.TypeCNAME, "NOERROR db.example."},
		{"lost", dns.TypeA, "NXDOMAIN none" + domain + "."},
		{"loop", dns.TypeA, "SERVFAIL" + strings.Repeat(" loop"+domain+".", maxAliases)},
	} {
		m := r.respond(t, packed(t, func(m *dns.Msg) { m.Question[0].Name, m.Question[0].Qtype = tt.name+domain+".", tt.qtype }), false)
		got := dns.RcodeToString[m.Rcode]
		for _, rr := range m.Answer {
			got += " " + dns.Field(rr, 1)
		}
		if got != tt.want || m.Id != 4711 || m.Question[0].Name != tt.name+domain+"." {
			t.Errorf("%s: %q for %v, want %q", tt.name, got, m.Question, tt.want)
		}
	}
}
