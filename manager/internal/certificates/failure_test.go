package certificates

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
)

// seventhAttempt is the time of the first attempt after an abandoned order.
const seventhAttempt = 20475 * time.Second

// failWith makes the CA fail the requests of a step with the result of status, unless it is 0.
func (r *rig) failWith(step string, status func() int) {
	r.ca.before = func(now string) int {
		if now != step {
			return 0
		}
		return status()
	}
}

// editCA changes the CA while it runs.
func (r *rig) editCA(edit func()) {
	r.ca.mu.Lock()
	defer r.ca.mu.Unlock()
	edit()
}

// during returns a function that returns status until the given time after the start, and then 0.
func (r *rig) during(end time.Duration, status int) func() int {
	return func() int {
		if time.Since(r.start) < end {
			return status
		}
		return 0
	}
}

// TestLongBackoffRemovesTheRecord also covers a CA that keeps repeating a validation until it finds the record.
func TestLongBackoffRemovesTheRecord(t *testing.T) {
	for _, status := range []string{"pending", "processing"} {
		withDNS(t, func(r *rig, _ map[string]string) {
			r.failWith("dns-01", r.during(time.Hour, http.StatusBadGateway))
			r.startTerm()
			r.route(0, wildcard)
			time.Sleep(2 * time.Minute)
			r.expectRecords(1)
			time.Sleep(time.Hour)
			r.expectRecords(0)
			r.editCA(func() { r.ca.statuses = map[string]string{"dns-01": status} })
			time.Sleep(time.Hour)
			r.verify(wildcard, r.ca.keys.GetCa())
			r.expectOrders(2 * time.Second)
		})
	}
}

func TestWaitingValuesAreValidatedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &validations{sync.Mutex{}, make(map[string]time.Time)}
		var delays []time.Duration
		for _, pause := range []time.Duration{0, 10, 10, 10, 40, 200} {
			time.Sleep(pause * time.Second)
			delays = append(delays, v.reserve(challengeName, time.Minute))
		}
		if got := fmt.Sprint(delays); got != "[0s 50s 40s 30s 50s 0s]" {
			t.Errorf("the delays are %s", got)
		}
	})
}

func TestRejectedOrderIsAbandoned(t *testing.T) {
	for step, status := range map[string]int{"finalize": http.StatusBadRequest, "certificate": http.StatusNotFound} {
		for _, stateFormat := range []uint32{format.Fourth, format.Newest} {
			withFormat(t, stateFormat, func(r *rig) {
				r.failWith(step, func() int {
					if len(r.ca.created(r.start)) == 1 {
						return status
					}
					return 0
				})
				r.startTerm()
				r.route(0, shop)
				time.Sleep(time.Minute)
				if order := r.host(shop).GetOrder(); (order.GetFailure() > clusterpb.CertificateOrder_FAILURE_OTHER) != (stateFormat > format.Fourth) {
					t.Errorf("state format %d has the code %s", stateFormat, order.GetFailure())
				}
				time.Sleep(day)
				r.expectOrders(0, seventhAttempt)
				r.verify(shop, r.ca.keys.GetCa())
			})
		}
	}
}

func TestOneRejectionAfterAnOutageKeepsTheOrder(t *testing.T) {
	withRig(t, func(r *rig) {
		r.failWith("certificate", func() int {
			return cmp.Or(r.during(2*time.Hour, http.StatusBadGateway)(), r.during(7*time.Hour, http.StatusNotFound)())
		})
		r.startTerm()
		r.route(0, shop)
		time.Sleep(day)
		r.expectOrders(0)
		r.verify(shop, r.ca.keys.GetCa())
	})
}

func TestUnusableCertificatesStayWithinTheQuota(t *testing.T) {
	withRig(t, func(r *rig) {
		r.ca.skew = -caLifetime
		r.startTerm()
		r.route(0, shop)
		time.Sleep(7 * day)
		if orders, err := r.ca.created(r.start), r.host(shop).GetOrder().GetErr(); len(orders) > 5 || !strings.Contains(err, "already due") {
			t.Errorf("orders were created after %v, and the error is %q", orders, err)
		}
		r.editCA(func() { r.ca.skew = 0 })
		time.Sleep(2 * day)
		r.verify(shop, r.ca.keys.GetCa())
	})
}

func TestFutureCertificateWaits(t *testing.T) {
	const renewal = caLifetime * 2 / 3
	for skew, orders := range map[time.Duration][]time.Duration{10 * time.Hour: {0, renewal}, 100 * day: {0, renewal, renewal + seventhAttempt}} {
		withRig(t, func(r *rig) {
			r.startTerm()
			r.route(0, shop)
			first := r.host(shop).GetCertificate().GetPem()
			r.editCA(func() { r.ca.skew = skew })
			time.Sleep(renewal + time.Hour)
			if !bytes.Equal(r.host(shop).GetCertificate().GetPem(), first) {
				t.Errorf("a certificate that starts in %s has replaced a working one", skew)
			}
			r.editCA(func() { r.ca.skew = 0 })
			time.Sleep(day)
			r.expectOrders(orders...)
			r.verify(shop, r.ca.keys.GetCa())
		})
	}
}

func TestOutageDelaysOtherHosts(t *testing.T) {
	for status, limit := range map[int]int32{http.StatusServiceUnavailable: maxOrders, http.StatusTooManyRequests: 3 * maxOrders} {
		withRig(t, func(r *rig) {
			var requests atomic.Int32
			r.failWith("new", func() int {
				requests.Add(1)
				return r.during(time.Hour/2, status)()
			})
			var hosts []string
			for i := range 3 * maxOrders {
				hosts = append(hosts, fmt.Sprintf("h%d.example.org", i))
			}
			r.startTerm()
			r.route(0, hosts...)
			time.Sleep(time.Hour / 2)
			if requests.Load() != limit {
				t.Errorf("status %d: the CA got %d requests, want %d", status, requests.Load(), limit)
			}
			time.Sleep(day)
			for _, host := range hosts {
				r.verify(host, r.ca.keys.GetCa())
			}
		})
	}
}

// TestServerErrorKeepsReplaces fails the new order in the first attempt of a renewal, or in the first four. The
// library sends each request three times.
func TestServerErrorKeepsReplaces(t *testing.T) {
	for failures, want := range map[int32]string{3: "profile= replaces=true", 12: "profile= replaces=false"} {
		withRig(t, func(r *rig) {
			var requests atomic.Int32
			r.failWith("new", func() int {
				if time.Since(r.start) > time.Hour && requests.Add(1) <= failures {
					return http.StatusInternalServerError
				}
				return 0
			})
			r.suggest(func() time.Duration { return day })
			r.startTerm()
			r.route(0, shop)
			time.Sleep(2 * day)
			if got := r.ca.requests(); len(got) != 2 || got[1] != want {
				t.Errorf("after %d server errors, the orders were %q", failures, got)
			}
		})
	}
}

func TestErrorOfAPendingChallengeEndsTheAttempt(t *testing.T) {
	withRig(t, func(r *rig) {
		r.ca.staysPending = true
		r.ca.validate = func(_, _, _ string) string { return "could not connect" }
		r.startTerm()
		r.route(0, shop)
		time.Sleep(pollRound + time.Second)
		if err := r.host(shop).GetOrder().GetErr(); err != "http-01 challenge: could not connect" {
			t.Errorf("the error is %q", err)
		}
		r.editCA(func() { r.ca.validate = func(_, _, _ string) string { return "" } })
		time.Sleep(time.Minute)
		r.verify(shop, r.ca.keys.GetCa())
		r.expectOrders(0)
	})
}
