package server

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/muster/muster/ingress/internal/reserved"
	"github.com/muster/muster/internal/httpproxy"
	"github.com/muster/muster/internal/route/dashroute"
)

const (
	// relayHeader has the client's address and scheme in a request from another node's proxy.
	relayHeader = "Muster-Relayed-For"
	// relayDialTimeout limits how long a request waits for the test of a relay that does not respond.
	relayDialTimeout = 700 * time.Millisecond
	// localTestLifetime is how long the result of a test is used if the test sends no packet to another node.
	localTestLifetime = 100 * time.Millisecond
	// relayPingInterval and relayPingTimeout detect a connection to a dead relay.
	relayPingInterval, relayPingTimeout = time.Second, 5 * time.Second
)

// relayState is the result of a test connection to the relay.
type relayState int

const (
	noRelay relayState = iota
	relayWorks
	relayHangs
)

// lifetime returns how long the result of a test is used. The test is cheap if there is no relay.
func (s relayState) lifetime() time.Duration {
	if s == noRelay {
		return localTestLifetime
	}
	return time.Second
}

// relay is the proxy of a manager, which serves this node's requests while this node's table may be outdated. The kernel
// decides whether there is one. See "Stale nodes" in ingress/DESIGN.md.
type relay struct {
	tunnel  netip.Addr // this node's tunnel address
	backend *backend
	last    atomic.Pointer[relayTest]
	testing sync.Mutex

	// isDown is the result of the last test for a notice, and is used until downUntil. downMu is held during a test.
	downMu    sync.Mutex
	isDown    bool
	downUntil time.Time
}

type relayTest struct {
	state relayState
	until time.Time
}

// newRelay returns the relay of the node with the given index, or nil if the index is 0.
func newRelay(index uint32, previous *relay) *relay {
	switch tunnel := reserved.Tunnel4(index); {
	case index == 0:
		return nil
	case previous != nil && previous.tunnel == tunnel:
		return previous
	default:
		return relayAt(tunnel)
	}
}

func relayAt(tunnel netip.Addr) *relay {
	b := newBackend(backendKey{addr: netip.AddrPortFrom(tunnel, reserved.ProxyRelayPort)})
	b.isRelay = true
	return &relay{tunnel: tunnel, backend: b}
}

// state tests the relay, unless a recent result is available. Only the first test of a relay that hangs delays
// requests. r may be nil.
func (r *relay) state(ctx context.Context) relayState {
	if r == nil {
		return noRelay
	}
	last := r.last.Load()
	switch {
	case last.isRecent():
		return last.state
	case last != nil && last.state == relayHangs:
		if r.testing.TryLock() {
			go r.testAndUnlock(ctx)
		}
		return relayHangs
	}
	r.testing.Lock()
	return r.testAndUnlock(ctx)
}

// testAndUnlock tests the relay, unless another request has just done so. The caller has locked r.testing.
func (r *relay) testAndUnlock(ctx context.Context) relayState {
	defer r.testing.Unlock()
	if last := r.last.Load(); last.isRecent() {
		return last.state
	}
	state := relayHangs
	switch err := r.dial(ctx, reserved.ProxyRelayPort); {
	case err == nil:
		state = relayWorks
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.EADDRNOTAVAIL):
		state = noRelay
	}
	r.last.Store(&relayTest{state, time.Now().Add(state.lifetime())})
	return state
}

func (t *relayTest) isRecent() bool { return t != nil && time.Now().Before(t.until) }

// dial tests whether a port of the tunnel address accepts connections. Other requests share the result, so it ignores the
// cancellation of ctx.
func (r *relay) dial(ctx context.Context, port uint16) error {
	// Bind to the address too. While the node does not have it, a connection would otherwise follow the default route.
	dialer := net.Dialer{Timeout: relayDialTimeout, LocalAddr: &net.TCPAddr{IP: r.tunnel.AsSlice()}}
	conn, err := dialer.DialContext(context.WithoutCancel(ctx), "tcp", netip.AddrPortFrom(r.tunnel, port).String())
	if err != nil {
		return err
	}
	return conn.Close()
}

// isAbandoned reports whether other nodes report this one as down, while no relay works. r may be nil.
func (r *relay) isAbandoned(ctx context.Context) bool {
	return r != nil && r.isMarkedDown(ctx) && r.state(ctx) != relayWorks
}

// isMarkedDown tests whether notices arrive, unless a recent result is available.
func (r *relay) isMarkedDown(ctx context.Context) bool {
	r.downMu.Lock()
	defer r.downMu.Unlock()
	if !time.Now().Before(r.downUntil) {
		r.isDown = r.dial(ctx, reserved.ProxyDownPort) == nil
		r.downUntil = time.Now().Add(localTestLifetime)
	}
	return r.isDown
}

// connects reports whether a connection comes from another node's proxy. The kernel admits a connection between two
// tunnel addresses only through the tunnel. r may be nil.
func (r *relay) connects(local, remote string) bool {
	if r == nil {
		return false
	}
	from := parseAddr(remote)
	return reserved.OverlayRange(reserved.Overlay).Contains(from) && from != r.tunnel && parseAddr(local) == r.tunnel
}

// acceptRelayed reports whether the request comes from another node's proxy, and takes its client from the header if so.
func (x *exchange) acceptRelayed(r *relay) bool {
	values := x.in.Header[relayHeader]
	if len(values) != 1 {
		return false
	}
	local, ok := x.in.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if !ok || !r.connects(local.String(), x.in.RemoteAddr) {
		return false
	}
	scheme, client, _ := strings.Cut(values[0], " ")
	x.client, x.secure = parseAddr(client), scheme == "https"
	x.in.Header.Del(relayHeader)
	return true
}

// dispatch serves the request from the table, or passes it to the relay. A request is relayed at most once.
func (x *exchange) dispatch(t *table) {
	r := t.relay
	if x.acceptRelayed(r) || r.state(x.in.Context()) != relayWorks || !x.isRelayable(t) {
		x.serve()
		return
	}
	x.backend = r.backend
	var deliveries *atomic.Int32
	proxy := httputil.ReverseProxy{
		Transport: roundTripper(r.backend.roundTrip), ModifyResponse: x.amendRelayed, BufferPool: &x.buffers, ErrorLog: quiet,
		Rewrite: func(p *httputil.ProxyRequest) {
			x.rewriteForRelay(p)
			p.Out, deliveries = countDeliveries(p.Out)
		},
		ErrorHandler: func(w http.ResponseWriter, in *http.Request, err error) {
			if _, isGone := errors.AsType[dialError](err); !isGone || deliveries.Load() > 0 || x.body.started() {
				x.fail(w, in, err)
				return
			}
			r.last.Store(nil)
			x.backend, x.body = nil, nil
			x.serve()
		},
	}
	httpproxy.Serve(&proxy, &x.out, x.in)
}

// isRelayable reports whether the request is well-formed and not for the dashboard, whose backends are authenticated.
func (x *exchange) isRelayable(t *table) bool {
	own := t.route(x.name, x.path())
	isForDashboard := own != nil && own.serviceID == dashroute.Owner
	return x.in.Method != http.MethodConnect && x.in.URL.Opaque == "" && isAuthority(x.in.Host) && !isForDashboard
}

// rewriteForRelay leaves the request as the client sent it.
func (x *exchange) rewriteForRelay(p *httputil.ProxyRequest) {
	p.Out.Header.Set(relayHeader, x.scheme()+" "+x.client.String())
	p.Out.URL.RawQuery = p.In.URL.RawQuery
	if p.In.URL.RawPath != "" {
		setPath(p.Out.URL, x.rawPath())
	}
	if p.Out.Body != nil {
		x.body = newRequestBody(p.Out, x.out.ResponseWriter)
		p.Out.Body = x.body
	}
}

func (x *exchange) amendRelayed(r *http.Response) error {
	x.passResponse(r)
	return nil
}

// roundTripper is a function that implements http.RoundTripper.
type roundTripper func(*http.Request) (*http.Response, error)

// RoundTrip implements http.RoundTripper.
func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
