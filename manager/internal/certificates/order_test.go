package certificates

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const day = 24 * time.Hour

// TestTransientErrorsResumeTheOrder makes each request of an order fail for 100 seconds, which takes four attempts. The
// settings change during the outage.
func TestTransientErrorsResumeTheOrder(t *testing.T) {
	for _, step := range []string{"authorization", "order", "finalize", "certificate"} {
		for _, status := range []int{closeConnection, http.StatusBadGateway} {
			withRig(t, func(r *rig) {
				r.ca.before = func(now string) int {
					if now == step && time.Since(r.start) < 100*time.Second {
						return status
					}
					return 0
				}
				r.startTerm()
				r.route(0, shop)
				time.Sleep(30 * time.Second)
				failures := r.host(shop).GetOrder().GetFailures()
				r.configure(func(a *clusterpb.ACME) { a.Email = "admin@example.org" })
				time.Sleep(time.Hour)
				r.verify(shop, r.ca.keys.GetCa())
				if orders := r.ca.created(r.start); failures == 0 || len(orders) != 1 {
					t.Errorf("status %d at %s: %d failures, and orders after %v", status, step, failures, orders)
				}
			})
		}
	}
}

func TestOrderThatTheCAHasLostIsReplaced(t *testing.T) {
	withRig(t, func(r *rig) {
		r.ca.before = func(step string) int {
			switch orders := len(r.ca.created(r.start)); {
			case orders == 1 && step == "authorization":
				return http.StatusBadGateway
			case orders == 1 && step == "order":
				return http.StatusNotFound
			}
			return 0
		}
		r.startTerm()
		r.route(0, shop)
		time.Sleep(time.Minute)
		r.verify(shop, r.ca.keys.GetCa())
		r.expectOrders(0, 15*time.Second)
	})
}

func TestRetryAfterOfUnavailableCA(t *testing.T) {
	withRig(t, func(r *rig) {
		var requests atomic.Int32
		r.ca.before = func(step string) int {
			if step == "new" && time.Since(r.start) < day {
				requests.Add(1)
				return http.StatusServiceUnavailable
			}
			return 0
		}
		r.startTerm()
		r.route(0, shop)
		time.Sleep(25 * time.Hour)
		if r.expectOrders(day); requests.Load() != 1 {
			t.Errorf("the CA got %d requests during its delay", requests.Load())
		}
	})
}

func TestRetriesSlowToOneADay(t *testing.T) {
	withRig(t, func(r *rig) {
		r.ca.validate = func(_, _, _ string) string { return "connection refused" }
		r.startTerm()
		r.route(0, shop)
		time.Sleep(2 * day)
		early := len(r.ca.created(r.start))
		time.Sleep(10 * day)
		if n := len(r.ca.created(r.start)) - early; n != 10 {
			t.Errorf("%d orders in ten days", n)
		}
	})
}

// TestShortLivedCertificate also checks that the backoff leaves attempts for the certificate's last hours.
func TestShortLivedCertificate(t *testing.T) {
	withRig(t, func(r *rig) {
		r.ca.lifetime = day
		r.ca.validate = func(_, _, _ string) string {
			if age := time.Since(r.start); age > time.Hour && age < 22*time.Hour {
				return "connection refused"
			}
			return ""
		}
		r.startTerm()
		r.route(0, shop)
		time.Sleep(day - time.Minute)
		r.verify(shop, r.ca.keys.GetCa())
		if orders := r.ca.created(r.start); orders[1].Round(time.Minute) != day/2 {
			t.Errorf("orders were created after %v", orders)
		}
	})
}

func TestReturnToDirectoryNeedsNoOrder(t *testing.T) {
	withRig(t, func(r *rig) {
		r.startTerm()
		r.route(0, shop)
		first := r.host(shop).GetCertificate().GetPem()
		r.route(clusterpb.Route_TLS_INTERNAL, shop)
		r.verify(shop, r.store.State().Secrets().GetRouteKeys().GetCa())
		r.route(0)
		r.route(0, shop)
		for _, directory := range []string{"/directory/staging", "/directory", "/directory/staging", "/directory"} {
			r.configure(func(a *clusterpb.ACME) { a.Directory = caURL + directory })
		}
		if r.expectOrders(0, 4*time.Second); !bytes.Equal(r.host(shop).GetCertificate().GetPem(), first) {
			t.Error("the host does not have its first certificate")
		}
		r.route(0)
		time.Sleep(caLifetime)
		if h := r.host(shop); h != nil {
			t.Errorf("the unused host is still stored, with %d spares", len(h.GetSpares()))
		}
	})
}

func TestInterimEndsWithTheNewCertificate(t *testing.T) {
	withRig(t, func(r *rig) {
		r.ca.before = func(string) int {
			if time.Since(r.start) < time.Hour {
				return http.StatusNotFound
			}
			return 0
		}
		r.putSecret("pair", "content")
		r.propose(state.PutService(&raftpb.PutService{Id: "web", Spec: &clusterpb.ServiceSpec{
			Name: "web", Routes: []*clusterpb.Route{{Host: shop, Port: 80, Tls: clusterpb.Route_TLS_SECRET, Secret: "pair"}},
		}}))
		r.startTerm()
		r.route(0, shop)
		time.Sleep(time.Hour)
		if h := r.host(shop); string(h.GetInterim()) != "content" || h.GetOrder().GetFailures() == 0 {
			t.Errorf("while orders fail, the host is %v", h)
		}
		time.Sleep(time.Hour)
		if r.verify(shop, r.ca.keys.GetCa()); r.host(shop).GetInterim() != nil {
			t.Error("the host still serves the secret")
		}
	})
}

func TestNoDirectory(t *testing.T) {
	withRig(t, func(r *rig) {
		stop := r.startTerm()
		r.route(0, shop)
		stop()
		r.ca.before = func(step string) int {
			t.Errorf("the CA got a request: %s", step)
			return 0
		}
		r.configure(func(a *clusterpb.ACME) { a.Directory = spec.NoACMEDirectory })
		r.startTerm()
		r.route(0, shop, "new.example.org")
		time.Sleep(caLifetime - time.Hour)
		r.verify(shop, r.ca.keys.GetCa())
	})
}

func TestExternalAccountAndProfile(t *testing.T) {
	withRig(t, func(r *rig) {
		r.ca.bindings = map[string]bool{"kid-1": true}
		expect := func(want string) {
			t.Helper()
			if err := r.host(shop).GetOrder().GetErr(); !strings.Contains(err, want) {
				t.Errorf("got %q, want %q", err, want)
			}
		}
		r.startTerm()
		r.route(0, shop)
		expect("set --acme-eab-secret")
		r.configure(func(a *clusterpb.ACME) { a.EabSecret, a.Profile = "eab", "unknown" })
		expect(`there is no secret "eab"`)
		r.putSecret("eab", "kid-1:a2V5+/8=\n")
		expect("unknown profile name")
		r.configure(func(a *clusterpb.ACME) { a.Profile = "shortlived" })
		time.Sleep(caLifetime)
		r.verify(shop, r.ca.keys.GetCa())
		if got := r.ca.requests(); !slices.Equal(got, []string{"profile=shortlived replaces=false", "profile=shortlived replaces=false"}) {
			t.Errorf("the orders were %q", got)
		}
	})
}

// suggest makes the CA suggest a window of one minute for the first certificate, and a late one for the others.
func (r *rig) suggest(start func() time.Duration) (checks *atomic.Int32) {
	checks = new(atomic.Int32)
	r.ca.window = func(order int) time.Time {
		if order > 0 {
			return time.Now().Add(caLifetime)
		}
		checks.Add(1)
		return r.start.Add(start())
	}
	r.configure(func(a *clusterpb.ACME) { a.Directory = caURL + "/directory/ari" })
	return checks
}

func TestRenewalInfo(t *testing.T) {
	for name, tt := range map[string]struct {
		window func(age time.Duration) time.Duration
		// The renewal is expected within an hour of want.
		want   time.Duration
		checks int32
	}{
		"early":        {func(time.Duration) time.Duration { return 3 * day }, 3 * day, 7},
		"late":         {func(time.Duration) time.Duration { return 10 * day }, 10 * day, 21},
		"after expiry": {func(time.Duration) time.Duration { return 20 * day }, caLifetime * 9 / 10, 23},
		"revoked":      {func(age time.Duration) time.Duration { return 8*day - 8*day*(age/day) }, day + time.Hour, 4},
	} {
		withRig(t, func(r *rig) {
			checks := r.suggest(func() time.Duration { return tt.window(time.Since(r.start)) })
			r.startTerm()
			r.route(0, shop)
			time.Sleep(11 * day)
			r.verify(shop, r.ca.keys.GetCa())
			orders, requests := r.ca.created(r.start), r.ca.requests()
			if len(orders) != 2 || (orders[1]-tt.want).Abs() > time.Hour || requests[1] != "profile= replaces=true" || checks.Load() != tt.checks {
				t.Errorf("%s: %d checks, and the orders %q after %v", name, checks.Load(), requests, orders)
			}
		})
	}
}

func TestReplacedCertificateDoesNotBlockRenewal(t *testing.T) {
	withRig(t, func(r *rig) {
		r.ca.rejectsReplaces = true
		r.suggest(func() time.Duration { return day })
		r.startTerm()
		r.route(0, shop)
		time.Sleep(2 * day)
		r.verify(shop, r.ca.keys.GetCa())
		if got := fmt.Sprint(r.ca.requests()); got != "[profile= replaces=false profile= replaces=false]" {
			t.Errorf("the orders were %s", got)
		}
	})
}

// TestFormat3 relies on the rig, which fails the test if a change has a newer field.
func TestFormat3(t *testing.T) {
	withFormat(t, format.Third, func(r *rig) {
		r.suggest(func() time.Duration { return day })
		r.startTerm()
		r.route(0, shop)
		time.Sleep(caLifetime)
		r.verify(shop, r.ca.keys.GetCa())
		r.expectOrders(time.Second, time.Second+caLifetime*2/3)
		r.route(clusterpb.Route_TLS_INTERNAL, shop)
		r.verify(shop, r.store.State().Secrets().GetRouteKeys().GetCa())
	})
}
