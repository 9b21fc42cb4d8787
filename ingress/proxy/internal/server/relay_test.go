package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/muster/muster/ingress/internal/reserved"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
)

const (
	managerIndex, staleIndex = 1, 2
	office                   = "192.0.2.7"
)

// newVersionHandler returns a node's proxy, with a route for the office to a task that describes each request.
func newVersionHandler(t *testing.T, index uint32, version string) *handler {
	t.Helper()
	task := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = fmt.Fprint(w, version, " ", r.Header.Get("X-Forwarded-Proto"), "://", r.Host, r.RequestURI, " ", r.Header.Get("X-Forwarded-For"),
			" ", string(body), r.Header.Get(relayHeader))
	}))
	t.Cleanup(task.Close)
	at := netip.MustParseAddrPort(task.Listener.Addr().String())
	h := newHandler(nil, slog.New(slog.DiscardHandler))
	h.apply(&Update{Index: index}, []*dispatchpb.MeshHost{{Name: "shop.test", Routes: []*dispatchpb.MeshRoute{{
		Route:     &clusterpb.Route{Tls: clusterpb.Route_TLS_OFF, Allow: []string{office + "/32"}},
		Endpoints: []*dispatchpb.MeshEndpoint{{TaskId: version, Addresses: []string{at.Addr().String()}, Target: uint32(at.Port())}},
	}}}})
	return h
}

// between passes requests to h as if their connections had the given addresses.
func between(h *handler, remote, local netip.Addr) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, net.TCPAddrFromAddrPort(netip.AddrPortFrom(local, 80))))
		r.RemoteAddr = netip.AddrPortFrom(remote, 4000).String()
		h.ServeHTTP(w, r)
	}
}

// staleProxy is the proxy of a node whose tunnel address is on loopback, where a test can open the ports in the kernel's
// place.
type staleProxy struct {
	*handler
	t     *testing.T
	relay *relay
}

func newStaleProxy(t *testing.T) staleProxy {
	t.Helper()
	h := newVersionHandler(t, staleIndex, "old")
	r := relayAt(netip.AddrFrom4([4]byte{127, byte(1 + rand.IntN(255)), byte(rand.IntN(256)), 1}))
	h.table.Load().relay = r
	return staleProxy{h, t, r}
}

func (p staleProxy) open(port uint16, h http.Handler) *httptest.Server {
	p.t.Helper()
	l, err := new(net.ListenConfig).Listen(p.t.Context(), "tcp", netip.AddrPortFrom(p.relay.tunnel, port).String())
	if err != nil {
		p.t.Fatal(err)
	}
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: h, ReadHeaderTimeout: headerTimeout, ErrorLog: quiet}, EnableHTTP2: true}
	s.StartTLS()
	p.t.Cleanup(s.Close)
	p.relay.last.Store(nil)
	p.relay.downUntil = time.Time{}
	return s
}

// respondTo sends a POST request, and returns the body of the response, or its status if that is not 200.
func respondTo(t *testing.T, h http.Handler, url, forged string) string {
	t.Helper()
	r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("body")), httptest.NewRecorder()
	if forged != "" {
		r.Header.Set(relayHeader, forged)
	}
	if h.ServeHTTP(w, r); w.Code != http.StatusOK {
		return fmt.Sprint(w.Code)
	}
	return w.Body.String()
}

func TestRequestsGoThroughTheRelayWhileThereIsOne(t *testing.T) {
	const url = "https://shop.test/a%2Fb?x=%zz;y"
	p, public := newStaleProxy(t), netip.MustParseAddr("203.0.113.1")
	expect := func(step, client, forged, want string) {
		t.Helper()
		if got := respondTo(t, between(p.handler, netip.MustParseAddr(client), public), url, forged); got != want {
			t.Errorf("%s: got %q, want %q", step, got, want)
		}
	}
	const served = " " + url + " " + office + " body"
	expect("no relay", office, "", "old"+served)

	manager := newVersionHandler(t, managerIndex, "new")
	relay := p.open(reserved.ProxyRelayPort, between(manager, reserved.Tunnel4(staleIndex), reserved.Tunnel4(managerIndex)))
	expect("a relay", office, "", "new"+served)
	expect("a client that poses as the office", "198.51.100.1", "https "+office, "403")

	p.relay.backend.retire()
	relay.Close()
	p.relay.last.Store(&relayTest{relayWorks, p.relay.last.Load().until.AddDate(1, 0, 0)})
	expect("the relay has ended since its last test", office, "", "old"+served)
}

func TestOnlyAnotherNodesProxyNamesTheClient(t *testing.T) {
	h := newVersionHandler(t, managerIndex, "new")
	own, other, external := reserved.Tunnel4(managerIndex), reserved.Tunnel4(staleIndex), netip.MustParseAddr("203.0.113.1")
	for name, ends := range map[string][2]netip.Addr{
		"an external client":           {external, external},
		"a task":                       {netip.MustParseAddr("10.0.0.2"), own},
		"a local process":              {own, own},
		"a link-local external client": {other, external},
	} {
		if got := respondTo(t, between(h, ends[0], ends[1]), "http://shop.test/", "http "+office); got != "403" {
			t.Errorf("%s has passed the allow list: %q", name, got)
		}
	}
}

func TestHealthFailsOnADownNodeWithoutARelay(t *testing.T) {
	p := newStaleProxy(t)
	expect := func(step, want string) {
		t.Helper()
		if got := respondTo(t, p, "http://node"+healthPath, ""); got != want {
			t.Errorf("%s: got %q, want %q", step, got, want)
		}
	}
	expect("not marked down", "ok\n")
	p.open(reserved.ProxyDownPort, http.NotFoundHandler())
	expect("marked down", "503")
	p.open(reserved.ProxyRelayPort, http.NotFoundHandler())
	expect("with a relay", "ok\n")
}

func TestHealthRequestsShareOneTest(t *testing.T) {
	p := newStaleProxy(t)
	notices := p.open(reserved.ProxyDownPort, http.NotFoundHandler())
	start := time.Now()
	if !p.relay.isAbandoned(t.Context()) {
		t.Fatal("the notices have no effect")
	}
	notices.Close()
	if !p.relay.isAbandoned(t.Context()) && time.Since(start) < localTestLifetime {
		t.Error("the second request has tested the port again")
	}
	time.Sleep(localTestLifetime)
	if p.relay.isAbandoned(t.Context()) {
		t.Error("the result has not expired")
	}
}

func TestNoRelayWithoutTheTunnelAddress(t *testing.T) {
	r := newRelay(staleIndex, nil)
	if err := r.dial(t.Context(), reserved.ProxyRelayPort); !errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Errorf("got %v, want a failure before any packet is sent", err)
	}
}
