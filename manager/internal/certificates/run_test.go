package certificates

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/manager/control/controltest"
	"github.com/muster/muster/manager/internal/dns01/dnstest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

const shop = "shop.example.org"

// rig is a store and a CA on the fake clock.
type rig struct {
	t     *testing.T
	store *controltest.Store
	ca    *fakeCA
	start time.Time
	// applied is the index that the nodes have applied. 0 means all entries.
	applied atomic.Uint64
	// zones are served at 192.0.2.1, and with a lag at 192.0.2.2.
	zones *dnstest.Zones
	lag   time.Duration
}

func withRig(t *testing.T, test func(*rig)) {
	t.Helper()
	withFormat(t, format.Newest, test)
}

func withFormat(t *testing.T, stateFormat uint32, test func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, store: controltest.NewStore(), ca: startCA(t), start: time.Now()}
		r.ca.validate = func(host, _, token string) string {
			if h := r.host(host); !strings.HasPrefix(h.GetOrder().GetChallenges()[token], token+".") || r.mark() < h.GetVersion() {
				t.Errorf("the CA validates %s before the nodes have its response", token)
			}
			return ""
		}
		r.propose(state.CreateCluster(&raftpb.CreateCluster{Id: "c", Format: stateFormat, Spec: &clusterpb.ClusterSpec{Acme: &clusterpb.ACME{Directory: caURL + "/directory", Ca: r.ca.keys.GetCa()}}}))
		r.store.Fail = func(changes []*raftpb.Change) error {
			err := format.Check(r.store.State().Cluster(), &raftpb.Command{Changes: changes})
			if err != nil {
				t.Error(err)
			}
			return err
		}
		test(r)
	})
}

func (r *rig) mark() uint64 {
	if applied := r.applied.Load(); applied > 0 {
		return applied
	}
	return r.store.State().Index
}

// startTerm starts a term, which ends with the test at the latest.
func (r *rig) startTerm() (stop func()) {
	term, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		err := Run(term, Config{
			Store: r.store, Log: slog.New(slog.DiscardHandler), LowWaterMark: func() (uint64, <-chan struct{}) { return r.mark(), nil },
			Connect: r.connect,
		})
		if err != nil {
			r.t.Error(err)
		}
	})
	r.t.Cleanup(running.Wait)
	return func() { cancel(); running.Wait() }
}

func (r *rig) connect(ctx context.Context, addr string) (net.Conn, error) {
	switch addr {
	case "192.0.2.1:53":
		return r.zones.Dial(0), nil
	case "192.0.2.2:53":
		return r.zones.Dial(r.lag), nil
	}
	return r.ca.listener.DialContext(ctx)
}

// configure edits the ACME settings, and then sleeps for one second.
func (r *rig) configure(edit func(*clusterpb.ACME)) {
	c := proto.CloneOf(r.store.State().Cluster())
	edit(c.GetSpec().GetAcme())
	r.propose(state.PutClusterSpec(c.GetVersion(), c.GetSpec()))
	time.Sleep(time.Second)
}

// putSecret writes a secret, and then sleeps for one second.
func (r *rig) putSecret(name, content string) {
	old, _ := r.store.State().File(name)
	r.propose(state.PutFile(&raftpb.PutFile{Id: name, Version: old.GetVersion(), Spec: &clusterpb.FileSpec{Kind: file.Secret, Name: name}, Content: []byte(content)}))
	time.Sleep(time.Second)
}

func (r *rig) propose(c *raftpb.Change) {
	if err := r.store.Propose(r.t.Context(), c); err != nil {
		r.t.Fatal(err)
	}
}

// route replaces the routes of the only service, and then sleeps for one second.
func (r *rig) route(mode clusterpb.Route_Tls, hosts ...string) {
	r.setRoutes(mode, hosts...)
	time.Sleep(time.Second)
}

func (r *rig) setRoutes(mode clusterpb.Route_Tls, hosts ...string) {
	old, _ := r.store.State().Service("web")
	s := &clusterpb.ServiceSpec{Name: "web"}
	for _, host := range hosts {
		s.Routes = append(s.Routes, &clusterpb.Route{Host: host, Port: 80, Tls: mode})
	}
	r.propose(state.PutService(&raftpb.PutService{Id: "web", Version: old.GetVersion(), Spec: s}))
}

func (r *rig) host(name string) *clusterpb.Host {
	h, _ := r.store.State().Host(name)
	return h
}

// verify checks that a host's certificate chains to the given root, and that the host has no pending order.
func (r *rig) verify(host string, root []byte) {
	r.t.Helper()
	h, roots := r.host(host), x509.NewCertPool()
	roots.AppendCertsFromPEM(root)
	leaf, err := spec.ParseKeyPair(h.GetCertificate().GetPem())
	if err == nil {
		_, err = leaf.Verify(x509.VerifyOptions{DNSName: strings.Replace(host, "*", "any", 1), Roots: roots})
	}
	if err != nil || h.GetOrder() != nil {
		r.t.Fatalf("after %s, %s has the order %v: %v", time.Since(r.start), host, h.GetOrder(), err)
	}
}

func (r *rig) expectOrders(want ...time.Duration) {
	r.t.Helper()
	if got := r.ca.created(r.start); !slices.EqualFunc(got, want, func(a, b time.Duration) bool { return (a - b).Abs() < 2*time.Second }) {
		r.t.Errorf("orders were created after %v, want %v", got, want)
	}
}

func TestOrderRenewAndDelete(t *testing.T) {
	withRig(t, func(r *rig) {
		r.startTerm()
		r.applied.Store(1)
		r.route(0, shop)
		r.applied.Store(0)
		time.Sleep(2 * time.Second)
		r.verify(shop, r.ca.keys.GetCa())
		time.Sleep(caLifetime)
		r.verify(shop, r.ca.keys.GetCa())

		r.route(0)
		r.route(0, shop)
		r.verify(shop, r.ca.keys.GetCa())
		r.route(0)
		time.Sleep(caLifetime / 3)
		if h := r.host(shop); h != nil {
			t.Errorf("the unused certificate expires at %s and is still stored", h.GetCertificate().GetNotAfter().AsTime())
		}
		r.expectOrders(0, caLifetime*2/3)
	})
}

func TestInternalCertificates(t *testing.T) {
	withRig(t, func(r *rig) {
		r.startTerm()
		r.route(0, shop)
		r.route(clusterpb.Route_TLS_INTERNAL, shop, "*.apps.test")
		root := r.store.State().Secrets().GetRouteKeys().GetCa()
		r.verify(shop, root)
		time.Sleep(leafLifetime + time.Hour)
		r.verify("*.apps.test", root)
		r.expectOrders(0)

		r.route(clusterpb.Route_TLS_INTERNAL, shop)
		if r.host("*.apps.test") != nil {
			t.Error("an unused certificate of the cluster's CA is kept")
		}
	})
}

// TestNewLeaderResumes ends the term during each request of an order.
func TestNewLeaderResumes(t *testing.T) {
	for _, step := range []string{"account", "authorization", "http-01", "order", "finalize", "certificate"} {
		withRig(t, func(r *rig) {
			var reached atomic.Bool
			r.ca.before = func(now string) int {
				if now == step && !reached.Swap(true) {
					time.Sleep(10 * time.Second) // the CA then handles the request, but the response is lost
				}
				return 0
			}
			stop := r.startTerm()
			r.route(0, shop)
			stop()
			time.Sleep(20 * time.Second)
			r.startTerm()
			time.Sleep(time.Second)
			r.verify(shop, r.ca.keys.GetCa())
			if orders := r.ca.created(r.start); !reached.Load() || len(orders) != 1 {
				t.Errorf("interrupted at %s (%t): orders were created after %v", step, reached.Load(), orders)
			}
		})
	}
}

func TestFailuresBackOffAcrossTerms(t *testing.T) {
	withRig(t, func(r *rig) {
		var kinds []string
		r.ca.validate = func(_, kind, _ string) string {
			kinds = append(kinds, kind)
			return "connection refused"
		}
		stop := r.startTerm()
		r.route(0, shop)
		if order := r.host(shop).GetOrder(); order.GetErr() != "http-01 challenge: connection refused" || order.GetKey() != nil || order.GetChallenges() != nil {
			t.Errorf("the order is %v", order)
		}
		for range 20 {
			time.Sleep(10 * time.Minute)
			stop()
			stop = r.startTerm()
		}
		const s = time.Second
		r.expectOrders(0, 15*s, 75*s, 315*s, 1275*s, 5115*s)
		if !slices.Equal(kinds[:3], []string{"http-01", "tls-alpn-01", "http-01"}) {
			t.Errorf("the challenges were %v", kinds)
		}

		c := r.store.State().Cluster()
		r.propose(state.PutClusterSpec(c.GetVersion(), &clusterpb.ClusterSpec{Acme: &clusterpb.ACME{Directory: caURL + "/directory", Ca: r.ca.keys.GetCa(), Email: "a@example.org"}}))
		time.Sleep(time.Second)
		if failures, orders := r.host(shop).GetOrder().GetFailures(), len(r.ca.created(r.start)); failures != 1 || orders != 7 {
			t.Errorf("after a change of the settings, there are %d failures and %d orders", failures, orders)
		}
	})
}

func TestRateLimitIsHonored(t *testing.T) {
	withRig(t, func(r *rig) {
		var limited atomic.Bool
		r.ca.before = func(step string) int {
			if step == "new" && !limited.Swap(true) {
				return http.StatusTooManyRequests
			}
			return 0
		}
		r.startTerm()
		r.route(0, shop)
		time.Sleep(25 * time.Hour)
		r.expectOrders(24 * time.Hour)
	})
}

func TestConcurrentOrdersAreLimited(t *testing.T) {
	withRig(t, func(r *rig) {
		r.ca.before = func(step string) int {
			if step == "finalize" {
				time.Sleep(10 * time.Second)
			}
			return 0
		}
		var hosts []string
		for i := range maxOrders + 2 {
			hosts = append(hosts, fmt.Sprintf("h%d.example.org", i))
		}
		r.startTerm()
		r.route(0, hosts...)
		if n := len(r.ca.created(r.start)); n != maxOrders {
			t.Errorf("%d orders are in progress", n)
		}
		time.Sleep(time.Minute)
		for _, host := range hosts {
			r.verify(host, r.ca.keys.GetCa())
		}
	})
}
