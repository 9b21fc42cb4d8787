package certificates

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/manager/internal/dns01/dnstest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

const (
	apex, wildcard = "example.org", "*.example.org"
	challengeName  = "_acme-challenge.example.org"
)

// withDNS runs a test with a provider for example.org. The CA's resolver caches the records of a name for their TTL.
// kinds has the last challenge type of each host.
func withDNS(t *testing.T, test func(r *rig, kinds map[string]string)) {
	t.Helper()
	withRig(t, func(r *rig) {
		r.zones = dnstest.New("example.org. SOA ns.example.org. admin.example.org. 1 1 1 1 1", "example.org. NS ns.example.org.", "ns.example.org. A 192.0.2.2")
		r.putSecret("tsig", dnstest.Key)
		r.configure(func(a *clusterpb.ACME) {
			a.Dns = &clusterpb.ACMEDNS{
				Provider: clusterpb.ACMEDNS_PROVIDER_RFC2136, Secret: "tsig", Zones: []string{apex}, Server: "192.0.2.1:53", Resolvers: []string{"192.0.2.1:53"},
				Wait: durationpb.New(0),
			}
		})
		kinds, cache, expiry := make(map[string]string), make(map[string][]string), make(map[string]time.Time)
		r.ca.validate = func(host, kind, token string) string {
			kinds[host] = kind
			name := "_acme-challenge." + strings.TrimPrefix(host, "*.")
			if time.Now().After(expiry[name]) {
				cache[name], expiry[name] = r.zones.TXT(name, r.lag), time.Now().Add(time.Second)
			}
			account := acme.Account{PrivateKey: parseKey(r.store.State().Secrets().GetRouteKeys().GetAccountKey())}
			sum := sha256.Sum256([]byte(token + "." + must(account.Thumbprint())))
			if kind == "dns-01" && !slices.Contains(cache[name], base64.RawURLEncoding.EncodeToString(sum[:])) {
				t.Errorf("the CA does not find the record of %s", host)
			}
			return ""
		}
		test(r, kinds)
	})
}

func (r *rig) expectRecords(want int) {
	r.t.Helper()
	if got := r.zones.TXT(challengeName, 0); len(got) != want {
		r.t.Errorf("after %s, the records are %q, want %d", time.Since(r.start), got, want)
	}
}

func TestDNSChallenges(t *testing.T) {
	withDNS(t, func(r *rig, kinds map[string]string) {
		r.lag = 20 * time.Second
		r.startTerm()
		r.route(0, apex, wildcard, "example.com", "*.example.com")
		r.expectRecords(2)
		time.Sleep(caLifetime)
		for host, want := range map[string]string{apex: "dns-01", wildcard: "dns-01", "example.com": "http-01"} {
			if r.verify(host, r.ca.keys.GetCa()); kinds[host] != want || r.host(host).GetRecord() != nil {
				t.Errorf("%s used %s, and has the record %v", host, kinds[host], r.host(host).GetRecord())
			}
		}
		r.expectRecords(0)
		if err := r.host("*.example.com").GetOrder().GetErr(); !strings.Contains(err, "_acme-challenge.example.com is outside the zones") {
			t.Errorf("the wildcard outside the zones has the error %q", err)
		}
	})
}

// TestSharedNameOutlastsTheCache adds the wildcard's value while the CA's resolver has cached that of the domain.
func TestSharedNameOutlastsTheCache(t *testing.T) {
	withDNS(t, func(r *rig, _ map[string]string) {
		r.startTerm()
		r.setRoutes(0, apex)
		time.Sleep(time.Second / 2)
		r.route(0, apex, wildcard)
		time.Sleep(time.Minute)
		r.verify(wildcard, r.ca.keys.GetCa())
	})
}

func TestSlowNameServerGetsTheTimeBetweenAttempts(t *testing.T) {
	withDNS(t, func(r *rig, _ map[string]string) {
		r.lag = 4 * time.Minute
		r.startTerm()
		r.route(0, wildcard)
		time.Sleep(10 * time.Minute)
		r.verify(wildcard, r.ca.keys.GetCa())
		r.expectRecords(0)
		r.expectOrders(2 * time.Second)
	})
}

// TestNewLeaderRemovesTheRecord ends the term while the record is published. The route may be gone before the next term.
func TestNewLeaderRemovesTheRecord(t *testing.T) {
	for _, hosts := range [][]string{{wildcard}, nil} {
		withDNS(t, func(r *rig, _ map[string]string) {
			r.lag = 10 * time.Second
			stop := r.startTerm()
			r.route(0, wildcard)
			stop()
			r.expectRecords(1)
			r.route(0, hosts...)
			r.startTerm()
			time.Sleep(time.Minute)
			r.expectRecords(0)
			r.expectOrders(2 * time.Second)
			if h := r.host(wildcard); (h.GetCertificate() != nil) != (hosts != nil) || h.GetRecord() != nil {
				t.Errorf("with the routes %v, the host is %v", hosts, h)
			}
		})
	}
}

func TestRemovalIsRepeated(t *testing.T) {
	for outage, left := range map[time.Duration]int{time.Hour: 0, 2 * day: 1} {
		withDNS(t, func(r *rig, _ map[string]string) {
			r.ca.before = func(step string) int {
				r.zones.Refuses.CompareAndSwap(false, step == "finalize")
				return 0
			}
			r.startTerm()
			r.route(0, wildcard)
			r.verify(wildcard, r.ca.keys.GetCa())
			time.Sleep(outage)
			r.zones.Refuses.Store(false)
			time.Sleep(time.Hour)
			if r.expectRecords(left); r.host(wildcard).GetRecord() != nil {
				t.Errorf("after an outage of %s, the record is still stored", outage)
			}
		})
	}
}

func TestNewCredentialEndsTheBackoff(t *testing.T) {
	withDNS(t, func(r *rig, _ map[string]string) {
		r.putSecret("tsig", "muster:d3Jvbmc=")
		r.startTerm()
		r.route(0, wildcard)
		time.Sleep(2 * time.Hour)
		if err := r.host(wildcard).GetOrder().GetErr(); !strings.Contains(err, "dns-01 challenge: add the TXT record _acme-challenge.example.org: 192.0.2.1:53 responds with NOTAUTH") {
			t.Errorf("the error is %q", err)
		}
		r.putSecret("tsig", dnstest.Key)
		r.verify(wildcard, r.ca.keys.GetCa())
		r.expectOrders(3 * time.Second)
	})
}

// TestCopyLeavesTheRecord covers an isolated copy of a cluster whose order is in progress.
func TestCopyLeavesTheRecord(t *testing.T) {
	withDNS(t, func(r *rig, _ map[string]string) {
		r.ca.before = func(step string) int {
			if step == "dns-01" {
				return http.StatusBadGateway
			}
			return 0
		}
		r.startTerm()
		r.route(0, wildcard)
		r.configure(func(a *clusterpb.ACME) { a.Directory = spec.NoACMEDirectory })
		time.Sleep(day)
		r.expectRecords(1)
	})
}

// TestValidationWaitsForTheCAsView has a CA that reaches a slower site of the name servers than the leader does.
func TestValidationWaitsForTheCAsView(t *testing.T) {
	for name, tt := range map[string]struct {
		lag    time.Duration
		wait   *durationpb.Duration
		orders int
	}{
		"default":      {3 * time.Second, nil, 1},
		"growing wait": {30 * time.Second, nil, 3},
		"setting":      {6 * time.Minute, durationpb.New(7 * time.Minute), 1},
	} {
		withDNS(t, func(r *rig, _ map[string]string) {
			r.configure(func(a *clusterpb.ACME) { a.Dns.Wait = tt.wait })
			r.ca.validate = func(_, _, _ string) string {
				if len(r.zones.TXT(challengeName, tt.lag)) == 0 {
					return "NXDOMAIN"
				}
				return ""
			}
			r.startTerm()
			r.route(0, wildcard)
			time.Sleep(10 * time.Minute)
			r.verify(wildcard, r.ca.keys.GetCa())
			if got := r.ca.created(r.start); len(got) != tt.orders {
				t.Errorf("%s: orders were created after %v, want %d", name, got, tt.orders)
			}
		})
	}
}
