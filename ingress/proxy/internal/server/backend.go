package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/muster/muster/internal/route/dashtls"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
)

const (
	// dialTimeout limits a connection attempt to a task. It is long enough for one retransmission of the SYN.
	dialTimeout = 1500 * time.Millisecond
	// slowDial is the time after which a connection attempt may have been retransmitted, with a margin.
	slowDial = 900 * time.Millisecond
	// suspectPeriod is how long a backend is avoided after a failed connection attempt. The managers remove the tasks
	// of a failed node within about that time.
	suspectPeriod = 3 * time.Second
	// backendIdleTimeout makes the proxy close an idle connection before the server does; Node.js and Apache close
	// theirs after 5 s. If a request races with the server's close, the proxy can retry the request only if the request
	// is idempotent.
	backendIdleTimeout = 4 * time.Second
	// onceIdleTimeout replaces backendIdleTimeout for the requests that cannot be retried. gunicorn closes an idle
	// connection after 2 s.
	onceIdleTimeout   = time.Second
	maxIdlePerBackend = 256
)

// backendKey identifies a backend of a route across updates.
type backendKey struct {
	task     string
	addr     netip.AddrPort
	protocol clusterpb.Route_Protocol
	version  version
}

// backend is a task that serves a route. It has its own connection pools, so that they can be closed when the task
// leaves the route.
type backend struct {
	backendKey
	authority string
	// plain and once are the pools of the route's protocol, for the requests that can and cannot be retried. h2c is the
	// pool for HTTP/2 without TLS. All are created on first use.
	plain, once, h2c atomic.Pointer[http.Transport]
	failedAt         atomic.Pointer[time.Time]
	retired          atomic.Bool
	recent           recentRequests
	// dashboard is set if the backend is a manager's dashboard.
	dashboard atomic.Pointer[dashboardHost]
	// isRelay is set if the backend is another node's proxy. It gets no TLS server name, because it may have no certificate
	// for the request's host.
	isRelay bool
}

// dashboardHost is the host of the dashboard's route. certificate is nil until the host has one.
type dashboardHost struct {
	name        string
	certificate func() (*tls.Certificate, error)
}

// dashboardCertificate returns the newest certificate, because a backend and its pools outlive a renewal.
func (b *backend) dashboardCertificate() (*tls.Certificate, error) {
	if load := b.dashboard.Load().certificate; load != nil {
		return load()
	}
	return nil, dashtls.ErrNoCertificate
}

func newBackend(key backendKey) *backend {
	return &backend{backendKey: key, authority: key.addr.String()}
}

// pin returns the value of the sticky cookie that selects this backend. It is the same on every node.
func (b *backend) pin() string {
	if b.task == "" { // a server outside the cluster
		sum := sha256.Sum256([]byte(b.authority))
		return id.Short(hex.EncodeToString(sum[:]))
	}
	return id.Short(b.task)
}

// suspect reports whether a connection attempt has failed recently.
func (b *backend) suspect() bool {
	return isWithin(b.failedAt.Load(), suspectPeriod)
}

// dialError is a failure to connect. The task may have received the request on an earlier connection.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// roundTrip sends a request to the task.
func (b *backend) roundTrip(r *http.Request) (*http.Response, error) {
	r.URL.Scheme, r.URL.Host = "http", b.authority
	pool := &b.plain
	if !isRepeatable(r) {
		pool = &b.once
	}
	switch {
	case b.isRelay:
		r.URL.Scheme = "https"
	case b.protocol == clusterpb.Route_PROTOCOL_HTTPS:
		// The URL's host is sent as the TLS server name. dial ignores it.
		r.URL.Scheme, r.URL.Host = "https", cmp.Or(hostName(r.Host), b.authority)
	case r.Header.Get("Upgrade") != "": // do not use h2c, because only HTTP/1.1 has upgrades
	case b.protocol == clusterpb.Route_PROTOCOL_H2C || isGRPC(r):
		pool = &b.h2c
	}
	if pool.Load() == nil {
		pool.CompareAndSwap(nil, b.newTransport(pool))
	}
	return pool.Load().RoundTrip(r)
}

// isRepeatable reports whether http.Transport retries a request if a reused connection turns out to be closed.
func isRepeatable(r *http.Request) bool {
	return r.Body == nil && slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace}, r.Method)
}

// isGRPC reports whether a request is a gRPC call. gRPC-Web does not count, because it also works over HTTP/1.1.
func isGRPC(r *http.Request) bool {
	rest, ok := strings.CutPrefix(r.Header.Get("Content-Type"), "application/grpc")
	return ok && !strings.HasPrefix(rest, "-")
}

func (b *backend) newTransport(pool *atomic.Pointer[http.Transport]) *http.Transport {
	h2c, idle := pool == &b.h2c, backendIdleTimeout
	if pool == &b.once {
		idle = onceIdleTimeout
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!h2c)
	protocols.SetHTTP2(!h2c)
	protocols.SetUnencryptedHTTP2(h2c)
	t := &http.Transport{
		Protocols: protocols, DialContext: b.dial, DisableCompression: true,
		MaxIdleConns: maxIdlePerBackend, MaxIdleConnsPerHost: maxIdlePerBackend, IdleConnTimeout: idle,
		MaxResponseHeaderBytes: maxResponseHeader, ExpectContinueTimeout: time.Second, TLSHandshakeTimeout: headerTimeout,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // tasks have no names that a CA could certify
	}
	if host := b.dashboard.Load(); host != nil {
		t.TLSClientConfig = dashtls.ClientConfig(host.name, b.dashboardCertificate)
	}
	if b.isRelay { // a connection stays with its manager, which may fail while another takes over
		t.HTTP2 = &http.HTTP2Config{SendPingTimeout: relayPingInterval, PingTimeout: relayPingTimeout}
	}
	limitDeliveries(t)
	return t
}

// errRetired is the result of a slow connection attempt to a task that has left its route meanwhile.
var errRetired = errors.New("the task has left the route")

func (b *backend) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	start := time.Now()
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, b.authority)
	if err != nil {
		if ctx.Err() == nil {
			b.failedAt.Store(new(time.Now()))
		}
		return nil, dialError{err}
	}
	// The attempt may have outlasted an outage of this node, during which another service got the task's address.
	if b.retired.Load() && time.Since(start) > slowDial {
		_ = conn.Close()
		return nil, dialError{errRetired}
	}
	return conn, nil
}

// retire closes the idle connections of a backend that has left its route. A draining task waits for its connections
// to close, so an idle connection would delay its stop.
func (b *backend) retire() {
	b.retired.Store(true)
	b.release()
}

// release is called after each request. It closes the request's connection if the backend has been retired meanwhile.
func (b *backend) release() {
	if !b.retired.Load() {
		return
	}
	for _, pool := range []*http.Transport{b.plain.Load(), b.once.Load(), b.h2c.Load()} {
		if pool != nil {
			pool.CloseIdleConnections()
		}
	}
}
