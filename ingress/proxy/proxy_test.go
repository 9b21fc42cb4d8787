package proxy

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/sharded"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	dispatchpb "github.com/muster/muster/proto/dispatch/v1"
	"github.com/muster/muster/proto/id"
)

// node is a proxy on loopback with its feed.
type node struct {
	t     *testing.T
	cfg   Config
	feed  *Feed
	log   syncBuffer
	woken chan []string
	hosts sharded.Map[*dispatchpb.MeshHost]
	index uint64
	stop  func() // stops the process that was started last
}

type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *syncBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// loopback returns a loopback address that no other test uses.
func loopback() string {
	var b [3]byte
	_, _ = rand.Read(b[:])
	return netip.AddrFrom4([4]byte{127, b[0] | 1, b[1], b[2]&0x7f | 1}).String()
}

func newNode(t *testing.T) *node {
	t.Helper()
	needs.NativeCPU(t, "SO_ATTACH_REUSEPORT_CBPF")
	dir, err := os.MkdirTemp("", "proxy") //nolint:usetesting // t.TempDir is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	n, addr := &node{t: t, woken: make(chan []string, 100)}, loopback()
	n.cfg = Config{Socket: filepath.Join(dir, "s"), HTTP: addr + ":8080", HTTPS: addr + ":8443", AccessLog: &n.log, Log: slog.New(slog.DiscardHandler)}
	n.feed = NewFeed(FeedConfig{Socket: n.cfg.Socket, Demand: func(bool) {}, Log: n.cfg.Log, Wake: func(_ context.Context, ids []string) error {
		n.woken <- ids
		return nil
	}})
	var feeding sync.WaitGroup
	feeding.Go(func() { _ = n.feed.Run(t.Context()) })
	t.Cleanup(func() {
		feeding.Wait()
		_ = os.RemoveAll(dir)
	})
	n.start()
	return n
}

// start starts a proxy, alongside any that is running.
func (n *node) start() {
	ctx, cancel := context.WithCancel(n.t.Context())
	done := make(chan error, 1)
	go func() { done <- Run(ctx, n.cfg) }()
	n.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			n.t.Error(err)
		}
	})
	n.t.Cleanup(n.stop)
}

// put changes hosts and waits until the proxy has applied the change. A host without routes is removed.
func (n *node) put(hosts ...*dispatchpb.MeshHost) {
	n.t.Helper()
	for _, h := range hosts {
		if n.hosts = n.hosts.With(map[string]*dispatchpb.MeshHost{h.GetName(): h}); len(h.GetRoutes()) == 0 {
			n.hosts = n.hosts.With(nil, h.GetName())
		}
	}
	n.exclude()
}

func (n *node) exclude(tasks ...string) {
	n.t.Helper()
	n.index++
	n.feed.Set(n.hosts, tasks, n.index)
	eventually(n.t, "the proxy applies the update", func() bool { return n.feed.Applied(n.index) == n.index })
}

func eventually(t *testing.T, desc string, cond func() bool) {
	t.Helper()
	for until := time.Now().Add(30 * time.Second); !cond(); time.Sleep(time.Millisecond) {
		if time.Now().After(until) {
			t.Fatalf("timed out waiting until %s", desc)
		}
	}
}

// client returns a client that sends all requests to the proxy and follows no redirect.
func (n *node) client() *http.Client {
	transport := &http.Transport{
		ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if strings.HasSuffix(addr, ":443") {
				return new(net.Dialer).DialContext(ctx, network, n.cfg.HTTPS)
			}
			return new(net.Dialer).DialContext(ctx, network, n.cfg.HTTP)
		},
	}
	n.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// reply is a complete response, or the error that prevented it.
type reply struct {
	code   int
	body   string
	header http.Header
}

// send sends a POST request with a body, or else a GET request. headers are pairs of name and value.
func send(ctx context.Context, c *http.Client, url, body string, headers ...string) reply {
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return reply{body: err.Error()}
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	response, err := c.Do(r)
	if err != nil {
		return reply{body: err.Error()}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return reply{body: err.Error()}
	}
	return reply{response.StatusCode, string(text), response.Header}
}

// task is a backend server.
type task struct {
	*dispatchpb.MeshEndpoint
	server *httptest.Server
	open   atomic.Int32 // connections
}

// newTask starts a backend that speaks HTTP/1.1 and HTTP/2 without TLS.
func newTask(t *testing.T, h http.Handler) *task {
	t.Helper()
	b := &task{server: httptest.NewUnstartedServer(h)}
	b.server.Config.Protocols = new(http.Protocols)
	b.server.Config.Protocols.SetHTTP1(true)
	b.server.Config.Protocols.SetUnencryptedHTTP2(true)
	b.server.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		b.open.Add(map[http.ConnState]int32{http.StateNew: 1, http.StateClosed: -1, http.StateHijacked: -1}[s])
	}
	b.server.Start()
	t.Cleanup(b.server.Close)
	b.MeshEndpoint = endpointAt(b.server.Listener.Addr())
	return b
}

func endpointAt(addr net.Addr) *dispatchpb.MeshEndpoint {
	at := netip.MustParseAddrPort(addr.String())
	return &dispatchpb.MeshEndpoint{TaskId: id.New(), Addresses: []string{at.Addr().String()}, Target: uint32(at.Port())}
}

// echo responds with its name, the request's URI and the request's body.
func echo(t *testing.T, name string) *task {
	t.Helper()
	return newTask(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = fmt.Fprintf(w, "%s %s%s", name, r.RequestURI, body)
	}))
}

func routeTo(spec *clusterpb.Route, tasks ...*task) *dispatchpb.MeshRoute {
	if spec.GetTls() == clusterpb.Route_TLS_UNSPECIFIED {
		spec.Tls = clusterpb.Route_TLS_OFF
	}
	r := &dispatchpb.MeshRoute{Route: spec, ServiceId: "service-id", Name: "web"}
	for _, t := range tasks {
		r.Endpoints = append(r.Endpoints, t.MeshEndpoint)
	}
	return r
}

func hostOf(name string, routes ...*dispatchpb.MeshRoute) *dispatchpb.MeshHost {
	return &dispatchpb.MeshHost{Name: name, Routes: routes}
}

// site returns the host shop.test with one route, which serves HTTP and HTTPS.
func site(t *testing.T, tasks ...*task) *dispatchpb.MeshHost {
	t.Helper()
	h := hostOf("shop.test", routeTo(&clusterpb.Route{Tls: clusterpb.Route_TLS_INTERNAL, NoRedirect: true}, tasks...))
	h.Certificate = keyPair(t, h.GetName())
	return h
}

func keyPair(t *testing.T, name string) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
}
