package dns01

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/manager/internal/dns01/dnstest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const (
	primary, secondary, resolver = "192.0.2.1:53", "192.0.2.2:53", "192.0.2.53:53"
	soa                          = "example.org. SOA ns1.example.org. admin.example.org. 1 1 1 1 1"
)

// newZones returns a zone whose third name server is unreachable.
func newZones(more ...string) *dnstest.Zones {
	return dnstest.New(append(more, soa, "example.org. NS ns1.example.org.", "example.org. NS ns2.example.org.", "example.org. NS ns3.example.org.",
		"ns1.example.org. A 192.0.2.1", "ns2.example.org. A 192.0.2.2", "ns3.example.org. AAAA 2001:db8::3")...)
}

// newClient returns a client whose network has only the given servers.
func newClient(servers map[string]func() net.Conn) *Client {
	return &Client{
		Settings: &clusterpb.ACMEDNS{
			Provider: clusterpb.ACMEDNS_PROVIDER_RFC2136, Secret: "tsig", Server: primary, Zones: []string{"example.org"}, Resolvers: []string{resolver},
		},
		Credential: func() ([]byte, error) { return []byte(dnstest.Key), nil },
		Connect: func(_ context.Context, addr string) (net.Conn, error) {
			if dial := servers[addr]; dial != nil {
				return dial(), nil
			}
			return nil, errors.New("network is unreachable")
		},
	}
}

func lagging(z *dnstest.Zones, lag time.Duration) func() net.Conn {
	return func() net.Conn { return z.Dial(lag) }
}

func challenge(value string) *clusterpb.ChallengeRecord {
	return &clusterpb.ChallengeRecord{Zone: "example.org", Name: "_acme-challenge.example.org", Value: value}
}

func TestLocate(t *testing.T) {
	z := newZones(
		"_acme-challenge.alias.example.org. CNAME Store.Example.Org.",
		"_acme-challenge.example.com. CNAME com._acme-challenge.example.org.",
		"_acme-challenge.example.net. CNAME shop.example.org.",
		"_acme-challenge.away.example.org. CNAME _acme-challenge.example.info.",
		"_acme-challenge.loop.example.org. CNAME _acme-challenge.loop.example.org.",
		"*.apps.example.org. CNAME balancer.example.info.",
		"child.example.org. NS ns.example.info.",
	)
	for host, want := range map[string]string{
		"example.org":           "example.org _acme-challenge.example.org",
		"*.example.org":         "example.org _acme-challenge.example.org",
		"alias.example.org":     "example.org store.example.org",
		"*.example.com":         "example.org com._acme-challenge.example.org",
		"*.apps.example.org":    "example.org _acme-challenge.apps.example.org",
		"notexample.org":        "outside: _acme-challenge.notexample.org is outside",
		"example.net":           "outside: a CNAME record outside the zones of --acme-dns-zone must point to a name with the label _acme-challenge",
		"away.example.org":      "outside: _acme-challenge.example.info is outside",
		"www.child.example.org": "outside: _acme-challenge.www.child.example.org is in a delegated zone",
		"loop.example.org":      "the CNAME records of _acme-challenge.loop.example.org form a loop",
	} {
		r, err := newClient(map[string]func() net.Conn{primary: lagging(z, 0), resolver: lagging(z, 0)}).Locate(t.Context(), host)
		got := r.GetZone() + " " + r.GetName()
		if errors.Is(err, ErrOutside) {
			got = "outside: " + err.Error()
		} else if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", host, got, want)
		}
	}
	if _, err := newClient(nil).Locate(t.Context(), "example.com"); !errors.Is(err, ErrOutside) {
		t.Errorf("without a resolver, a host outside the zones gets %v", err)
	}
}

func TestAwait(t *testing.T) {
	const never = time.Hour
	internal := dnstest.New(soa, "example.org. NS ns.example.org.", "ns.example.org. A 192.0.2.53")
	for name, tt := range map[string]struct {
		servers func(*dnstest.Zones) map[string]func() net.Conn
		want    string
	}{
		"a slow secondary and a caching resolver": {func(z *dnstest.Zones) map[string]func() net.Conn {
			return map[string]func() net.Conn{primary: lagging(z, 0), secondary: lagging(z, 40*time.Second), resolver: lagging(z, never)}
		}, "40s <nil>"},
		"a slow secondary and no resolver": {func(z *dnstest.Zones) map[string]func() net.Conn {
			return map[string]func() net.Conn{primary: lagging(z, 0), secondary: lagging(z, 40*time.Second)}
		}, "40s <nil>"},
		"a zone that the resolver does not know": {func(z *dnstest.Zones) map[string]func() net.Conn {
			return map[string]func() net.Conn{primary: lagging(z, 0), resolver: lagging(dnstest.New(), 0)}
		}, "0s <nil>"},
		"a resolver with an internal view": {func(z *dnstest.Zones) map[string]func() net.Conn {
			return map[string]func() net.Conn{primary: lagging(z, 0), resolver: lagging(internal, 0)}
		}, "2m2s the DNS server 192.0.2.53:53 does not have the TXT record _acme-challenge.example.org after 2m0s; if that server has an internal view of the zone, set --acme-dns-resolver"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, start := newClient(tt.servers(newZones(`_acme-challenge.example.org. TXT "other"`))), time.Now()
			err := errors.Join(c.Add(t.Context(), challenge("a")), c.Await(t.Context(), challenge("a")))
			if got := fmt.Sprint(time.Since(start), err); got != tt.want {
				t.Errorf("%s: got %q, want %q", name, got, tt.want)
			}
		})
	}
}

// TestAwaitBehindFirewall covers a leader that can reach only its resolver.
func TestAwaitBehindFirewall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z, start := newZones(), time.Now()
		if err := newClient(map[string]func() net.Conn{primary: lagging(z, 0)}).Add(t.Context(), challenge("a")); err != nil {
			t.Fatal(err)
		}
		err := newClient(map[string]func() net.Conn{resolver: lagging(z, time.Minute)}).Await(t.Context(), challenge("a"))
		if err != nil || time.Since(start) != time.Minute {
			t.Errorf("after %s: %v", time.Since(start), err)
		}
	})
}

func TestUpdatesKeepOtherValues(t *testing.T) {
	z, ctx := newZones(), t.Context()
	c := newClient(map[string]func() net.Conn{primary: lagging(z, 0)})
	err := errors.Join(c.Add(ctx, challenge("a")), c.Add(ctx, challenge("b")), c.Add(ctx, challenge("b")), c.Remove(ctx, challenge("a")), c.Remove(ctx, challenge("a")))
	if got := z.TXT("_acme-challenge.example.org", 0); err != nil || !slices.Equal(got, []string{"b"}) {
		t.Errorf("the values are %q: %v", got, err)
	}
	c.Credential = func() ([]byte, error) { return []byte("muster:d3Jvbmc="), nil }
	if err := c.Add(ctx, challenge("c")); err == nil || !strings.Contains(err.Error(), "NOTAUTH") || strings.Contains(err.Error(), "d3Jvbmc") {
		t.Errorf("with a wrong key: %v", err)
	}
}

func TestParseTSIG(t *testing.T) {
	const key = "{muster. hmac-sha512. c2VjcmV0}"
	for content, want := range map[string]string{
		"muster:c2VjcmV0":                        "{muster. hmac-sha256. c2VjcmV0}",
		"\ufeffHMAC-SHA512:Muster.:c2VjcmV0\r\n": key,
		"key \"muster\" {\n\talgorithm hmac-sha512;\n\tsecret \"c2VjcmV0\";\n};\n":                                key,
		"# hmac-sha512:muster:c2VjcmV0\nkey:\n  - id: muster\n    algorithm: hmac-sha512\n    secret: c2VjcmV0\n": key,
		"c2VjcmV0":                 "it must contain a TSIG key",
		"hmac-md5:muster:c2VjcmV0": "the algorithm",
		"muster:c2VjcmV0x":         "the secret of the TSIG key is not valid base64",
	} {
		parsed, err := parseTSIG([]byte(content))
		if err == nil && fmt.Sprint(parsed) != want || err != nil && (!strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "c2VjcmV0")) {
			t.Errorf("%q: got %v, %v, want %q", content, parsed, err, want)
		}
	}
}
