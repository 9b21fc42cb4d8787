package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"math"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"path"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/semaphore"

	"github.com/muster/muster/internal/httpproxy"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// healthPath responds on every host, for the health checks of load balancers. Its requests are not logged.
const healthPath = "/.well-known/muster/health"

// handler serves requests from the current table.
type handler struct {
	table   atomic.Pointer[table]
	waiting waiters
	access  *slog.Logger // nil if there is no access log
	log     *slog.Logger
	buffers bufferPool
	buckets *buckets
	samples *samples
	// hashing keeps half of the processors free of password hashes.
	hashing *semaphore.Weighted
	outside http.RoundTripper
	// nameless returns the certificate for clients that send no server name.
	nameless func() (*tls.Certificate, error)
	// apiClients passes connections for the control API to the daemon's pending request.
	apiClients chan apiClient
	// The last times at which the daemon withdrew the node, and a request got no connection.
	withdrawnAt, dialFailedAt atomic.Pointer[time.Time]
}

func newHandler(access, log *slog.Logger) *handler {
	h := &handler{access: access, log: log, samples: newSamples(), waiting: waiters{added: wait.NewSignal(), count: make(map[string]int)}}
	h.buckets, h.outside, h.nameless = newBuckets(), newOutsideTransport(), sync.OnceValues(namelessCertificate)
	h.hashing = semaphore.NewWeighted(int64(max(1, runtime.GOMAXPROCS(0)/2)))
	h.apiClients = make(chan apiClient)
	h.table.Store(newTable())
	return h
}

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == healthPath {
		h.serveHealth(r.Context(), w)
		return
	}
	x := &exchange{handler: h, in: r, name: hostName(r.Host), startedAt: time.Now()}
	x.resource = uint32(xxhash.Sum64String(r.Method) ^ xxhash.Sum64String(x.path()))
	t := h.table.Load()
	x.client, x.secure = t.origin(r)
	x.out = recorder{ResponseWriter: w, multiplexed: r.ProtoMajor > 1}
	// Use defer, because ReverseProxy panics if the task aborts its response.
	defer x.finish(r.Context())
	x.dispatch(t) //nolint:contextcheck // x.in has the context
	x.returned = true
}

// exchange is one request and its response.
type exchange struct {
	*handler
	in        *http.Request
	out       recorder
	name      string
	client    netip.Addr
	secure    bool // the client used TLS, possibly to a trusted proxy
	startedAt time.Time
	resource  uint32 // a hash of the method and the path

	route   *route   // nil if no route matches
	backend *backend // the last backend that was tried
	body    *requestBody
	err     error // why forwarding the request to a task failed
	// returned stays false if the response was aborted.
	returned bool

	maxBody  int64       // 0 for no limit
	identity http.Header // the request headers that authentication replaces
	cookies  []string    // from the authentication server, for the client
}

func (x *exchange) serve() {
	t, r := x.table.Load(), x.in
	if proof := t.httpChallenge(x.name, r.URL.Path); proof != "" {
		x.out.Header().Set("Content-Type", "text/plain")
		_, _ = io.WriteString(&x.out, proof)
		return
	}
	x.route = t.route(x.name, x.path())
	switch {
	case r.Method == http.MethodConnect:
		x.reject(http.StatusMethodNotAllowed, "CONNECT is not supported")
	case r.URL.Opaque != "":
		// Reject opaque URLs. For the request target "a:http://host/admin", Go reports no path, but a task would
		// receive "http://host/admin".
		x.reject(http.StatusBadRequest, "the request target is malformed")
	case !isAuthority(r.Host):
		x.reject(http.StatusBadRequest, "the host is malformed")
	case x.isAmbiguous(t):
		x.reject(http.StatusBadRequest, "the path is ambiguous: servers could resolve it to another route")
	case x.route == nil:
		x.reject(http.StatusNotFound, "no route matches this host and path")
	case !x.route.allows(x.client):
		x.reject(http.StatusForbidden, "this client address is not allowed")
	case x.reachesRestricted(t):
		x.reject(http.StatusForbidden, "this client is not allowed: servers could resolve the path to a restricted route")
	default:
		x.serveRoute(t)
	}
}

// serveRoute applies the options of the request's route, and forwards the request if it passes them.
func (x *exchange) serveRoute(t *table) {
	// A request for /Login is also subject to the limits of /login, because some servers do not distinguish them.
	similar := x.mayReach(t, func(r *route) bool { return r != x.route && (r.spec.GetRateLimit() > 0 || r.spec.GetMaxBody() > 0) })
	x.maxBody = x.route.spec.GetMaxBody()
	if similar != nil && similar.spec.GetMaxBody() > 0 {
		x.maxBody = min(similar.spec.GetMaxBody(), cmp.Or(x.maxBody, math.MaxInt64))
	}
	switch spec := x.route.spec; {
	case !x.secure && spec.GetTls() != clusterpb.Route_TLS_OFF && !spec.GetNoRedirect():
		// Redirect with status 308, which preserves the method and the body.
		x.redirect("https://"+x.name+x.requestURI(), http.StatusPermanentRedirect)
	case !x.passesRateLimit(similar), !x.passesRateLimit(x.route):
	case x.isPreflight(): // browsers send it without credentials
		x.preflight()
	case x.maxBody > 0 && x.in.ContentLength > x.maxBody:
		x.rejectLargeBody()
	case x.route.passwords != nil && !x.passesBasicAuth():
	case spec.GetForwardAuth() != "" && !x.passesForwardAuth():
	case spec.GetRedirectTo() != "":
		x.serveRedirect(t)
	case x.lacksSlash(t):
		x.redirect(escape(x.route.prefix(), `#%?\`)+"/"+x.query(), http.StatusTemporaryRedirect)
	default:
		proxy := httputil.ReverseProxy{
			Rewrite: x.rewrite, Transport: x, ModifyResponse: x.amend, ErrorHandler: x.fail, BufferPool: &x.buffers, ErrorLog: quiet,
		}
		httpproxy.Serve(&proxy, &x.out, x.in)
	}
}

// quiet discards the messages of net/http. Any client can cause them, and the access log has the outcome of a request.
//
//nolint:gochecknoglobals // stateless, and used by every request
var quiet = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)

// path returns the request's decoded path.
func (x *exchange) path() string {
	if x.in.URL.Path == "" {
		return "/"
	}
	return x.in.URL.Path
}

// dotSegment matches a segment that some server reads as "..". It may have blanks, parameters or escapes after it.
var dotSegment = lazyregexp.New(`[/\\]\.\.($|[^\w-])`)

// isAmbiguous reports whether a task might resolve the request's path to a path of another route, which would bypass
// that route's allow list.
func (x *exchange) isAmbiguous(t *table) bool {
	p := x.path()
	// Servers disagree on whether ";", "\" and "%2f" are separators. They therefore also disagree on which segment ".."
	// removes.
	unclear := strings.ContainsAny(p, `;\`) || strings.Contains(strings.ToLower(x.in.URL.RawPath), "%2f")
	if unclear && dotSegment.MatchString(p) {
		return true
	}
	// Behind a new prefix, ".." would leave that prefix.
	if x.route != nil && x.route.spec.GetRewriteTo() != "" && fold(p).climbs {
		return true
	}
	clean := cleanPath(p)
	return clean != p && t.route(x.name, clean) != x.route
}

// cleanPath removes empty and dot segments, and keeps a trailing slash. Like servlet containers, it first removes each
// segment's parameters. Like Node.js and IIS, it treats a backslash as a slash.
func cleanPath(p string) string {
	if strings.ContainsAny(p, `;\`) {
		segments := strings.Split(strings.ReplaceAll(p, `\`, "/"), "/")
		for i, s := range segments {
			segments[i], _, _ = strings.Cut(s, ";")
		}
		p = strings.Join(segments, "/")
	}
	if !strings.Contains(p, "//") && !strings.Contains(p, "/.") {
		return p
	}
	clean := path.Clean(p)
	if strings.HasSuffix(p, "/") && clean != "/" {
		clean += "/"
	}
	return clean
}

// respond sends the header of a response that does not come from a task.
func (x *exchange) respond(code int) {
	x.closeIfUploading()
	x.decorate(x.out.Header())
	x.out.WriteHeader(code)
}

func (x *exchange) reject(code int, reason string) {
	contentType, body := x.errorBody(code, reason)
	x.out.Header().Set("Content-Type", contentType)
	x.out.Header().Set("X-Content-Type-Options", "nosniff")
	x.respond(code)
	_, _ = io.WriteString(&x.out, body)
}

func (x *exchange) redirect(location string, code int) {
	x.out.Header().Set("Location", location)
	x.respond(code)
}

// finish records the request in the route's counters and in the access log.
func (x *exchange) finish(ctx context.Context) {
	x.endUpload()
	var service, task string
	if x.route != nil {
		service = x.route.service
		result := x.outcome(ctx)
		x.route.outcomes[result].Add(1)
		x.addToHistory(result)
		if x.backend != nil {
			x.backend.recent.add(result)
			if result == outcomeFailed && x.backend.suspect() {
				x.dialFailedAt.Store(new(time.Now()))
			}
		}
		x.route.record(x.out.code, x.out.bytes, x.startedAt)
	}
	if x.backend != nil {
		task = x.backend.task
	}
	x.releaseBackend()
	if x.access == nil {
		return
	}
	// The query is omitted, because it often contains tokens.
	entry := slog.NewRecord(x.startedAt, slog.LevelInfo, "request", 0)
	entry.AddAttrs(
		slog.String("client", x.client.String()), slog.String("method", truncate(x.in.Method)), slog.String("host", truncate(x.name)),
		slog.String("path", truncate(x.path())), slog.String("proto", x.in.Proto), slog.Bool("tls", x.in.TLS != nil),
		slog.Int("status", x.out.code), slog.Uint64("bytes", x.out.bytes), slog.Int64("duration_us", time.Since(x.startedAt).Microseconds()),
		slog.String("service", service), slog.String("task", task))
	if x.err != nil {
		entry.AddAttrs(slog.String("err", truncate(x.err.Error())))
	}
	_ = x.access.Handler().Handle(ctx, entry) // a full disk must not fail requests
}

// maxLogField limits the size of a client's text in the access log.
const maxLogField = 1024

func truncate(s string) string { return s[:min(len(s), maxLogField)] }

// copyBufferSize is the size of the largest TLS record. A larger buffer would not reduce the number of writes.
const copyBufferSize = 16 << 10

// bufferPool implements httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

// Get implements httputil.BufferPool.
func (p *bufferPool) Get() []byte {
	if b, ok := p.pool.Get().(*[copyBufferSize]byte); ok {
		return b[:]
	}
	return make([]byte, copyBufferSize)
}

// Put implements httputil.BufferPool.
func (p *bufferPool) Put(b []byte) { p.pool.Put((*[copyBufferSize]byte)(b)) }
