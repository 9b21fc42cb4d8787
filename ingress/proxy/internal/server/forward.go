package server

import (
	"context"
	"errors"
	"hash/crc32"
	"net/http"
	"net/http/httputil"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/muster/muster/internal/route/dashroute"
)

const (
	// maxAttempts limits the number of tasks to which one request tries to connect.
	maxAttempts = 4
	// wakeTimeout limits how long a request waits for a service that is scaled to zero.
	wakeTimeout = time.Minute
)

var (
	errNoBackend  = errors.New("the service has no ready task")
	errNoResponse = errors.New("the service did not respond")
)

// rewrite prepares the request for a task.
func (x *exchange) rewrite(p *httputil.ProxyRequest) {
	removeHeaders(p.Out.Header, func(name string) bool { return x.route.isForged(name) || x.route.replaces(name) })
	if strings.Contains(strings.ToLower(strings.Join(p.Out.Header["Upgrade"], ",")), "h2c") {
		// Do not forward an upgrade to h2c. After such an upgrade, the client could send any request to the task,
		// regardless of routes and allow lists.
		for _, name := range []string{"Upgrade", "Connection", "Http2-Settings"} {
			p.Out.Header.Del(name)
		}
	}
	x.setForwarded(p.Out.Header)
	// Restore the original query, because ReverseProxy drops the parameters that Go cannot parse. This is safe because
	// the proxy does not interpret the query.
	p.Out.URL.RawQuery = p.In.URL.RawQuery
	if path := x.rewrittenPath(); path != "" {
		setPath(p.Out.URL, path)
	} else if p.In.URL.RawPath != "" {
		setPath(p.Out.URL, x.rawPath())
	}
	if prefix := x.route.prefix(); x.route.spec.GetStripPath() && prefix != "" {
		p.Out.Header.Set("X-Forwarded-Prefix", prefix)
	}
	override(p.Out.Header, x.identity)
	override(p.Out.Header, x.route.requestHeaders)
	if host := x.route.requestHeaders["Host"]; len(host) > 0 {
		p.Out.Host = host[0]
	}
	if p.Out.Body != nil {
		if x.maxBody > 0 {
			p.Out.Body = http.MaxBytesReader(nil, p.Out.Body, x.maxBody)
		}
		x.body = newRequestBody(p.Out, x.out.ResponseWriter)
		p.Out.Body = x.body
	}
}

// rooted returns the path, or "/" if it does not start with a slash.
func rooted(path string) string {
	if !strings.HasPrefix(path, "/") {
		return "/"
	}
	return path
}

// RoundTrip implements http.RoundTripper.
func (x *exchange) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := x.send(r, func(own *route) *route { return own }, x.sendTracked) //nolint:contextcheck // r has the context
	x.sample(r.Context(), response, err)
	return response, err
}

// send sends a request to a task of the route that target selects, given the newest version of the request's route. It
// tries another task only if it could not connect, and has not written the request to any connection.
func (x *exchange) send(r *http.Request, target func(*route) *route, attempt func(*http.Request) (*http.Response, error)) (*http.Response, error) {
	r, deliveries := countDeliveries(r)
	var tried []*backend
	var failure error
	for len(tried) < maxAttempts {
		b, err := x.pick(r.Context(), target, tried)
		if err != nil {
			return nil, errors.Join(err, failure)
		}
		x.backend = b
		response, err := attempt(r)
		if _, unreachable := errors.AsType[dialError](err); !unreachable || deliveries.Load() > 0 || r.Context().Err() != nil || x.body.started() {
			return response, err
		}
		b.recent.add(outcomeFailed)
		tried, failure = append(tried, b), err
		r = r.Clone(r.Context())
	}
	return nil, failure
}

// sendOnce sends a request to the backend that send has picked.
func (x *exchange) sendOnce(r *http.Request) (*http.Response, error) {
	return x.backend.roundTripWithin(r, x.route.spec.GetTimeout().AsDuration())
}

// pick returns a backend that has not been tried. It reads the newest table, and waits for a replica if the service is
// scaled to zero.
func (x *exchange) pick(ctx context.Context, target func(*route) *route, tried []*backend) (*backend, error) {
	var timeout <-chan time.Time
	for {
		t := x.table.Load()
		r := t.route(x.name, x.path())
		if r == nil || r.routeKey != x.route.routeKey {
			return nil, errNoBackend
		}
		if r = target(r); r == nil {
			return nil, errNoBackend
		}
		if b := r.pick(x.pinned(), t.excluded, tried); b != nil {
			return b, nil
		}
		if len(tried) > 0 {
			return nil, errNoResponse
		}
		if !r.onDemand {
			return nil, errNoBackend
		}
		if timeout == nil {
			timeout = time.After(wakeTimeout)
			defer x.waiting.add(r.serviceID)() //nolint:gocritic // it runs once
		}
		select {
		case <-t.replaced:
		case <-timeout:
			return nil, errNoBackend
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// releaseBackend ends the request's use of its backend, if it has one.
func (x *exchange) releaseBackend() {
	if x.backend != nil {
		x.backend.release()
		x.backend = nil
	}
}

// cookieName returns the name of the route's sticky cookie. A browser sends the cookies of all matching paths, so each
// route of a host needs its own name.
func (r *route) cookieName() string {
	return "muster_" + strconv.FormatUint(uint64(crc32.ChecksumIEEE([]byte(r.serviceID+r.path))), 36)
}

// pinned returns the value of the client's sticky cookie, or "".
func (x *exchange) pinned() string {
	if x.route.spec.GetSticky() {
		if c, err := x.in.Cookie(x.route.cookieName()); err == nil {
			return c.Value
		}
	}
	return ""
}

// amend adjusts a task's response before it is sent to the client, for example by adding the sticky cookie.
func (x *exchange) amend(r *http.Response) error {
	x.route.waits.record(x.resource, time.Since(x.startedAt))
	x.restorePrefix(r.Header)
	x.decorate(r.Header)
	x.passResponse(r)
	if x.route.spec.GetSticky() && x.pinned() != x.backend.pin() {
		cookie := http.Cookie{ //nolint:gosec // Secure would disable the cookie on a route without TLS
			Name: x.route.cookieName(), Value: x.backend.pin(), Path: rooted(x.route.prefix()),
			HttpOnly: true, Secure: x.secure, SameSite: http.SameSiteLaxMode,
		}
		r.Header.Add("Set-Cookie", cookie.String())
	}
	return nil
}

// passResponse prepares the client's connection for the response of a backend.
func (x *exchange) passResponse(r *http.Response) {
	if r.StatusCode == http.StatusSwitchingProtocols {
		// Record the status here, because ReverseProxy writes this response directly to the hijacked connection.
		x.out.code = r.StatusCode
	} else {
		x.closeIfUploading()
	}
	if len(r.Header["Content-Type"]) == 0 {
		x.out.Header()["Content-Type"] = nil // keeps net/http from guessing a type, possibly HTML
	}
}

// fail responds to a request that got no response from a task. The details go only to the access log.
func (x *exchange) fail(_ http.ResponseWriter, _ *http.Request, err error) {
	x.err = err
	if errors.Is(x.body.failure(), os.ErrDeadlineExceeded) {
		x.reject(http.StatusRequestTimeout, "the request body stalled")
		return
	}
	x.abortIfCanceled()
	switch _, tooLarge := errors.AsType[*http.MaxBytesError](x.body.failure()); {
	case tooLarge:
		x.rejectLargeBody()
	case errors.Is(err, errTimeout):
		x.reject(http.StatusGatewayTimeout, errTimeout.Error())
	case x.body.failure() != nil:
		x.reject(http.StatusBadRequest, "the request body is malformed")
	case errors.Is(err, errNoBackend) && x.route.service == dashroute.Owner:
		x.reject(http.StatusServiceUnavailable, `no manager serves the dashboard: see "muster findings"`)
	case errors.Is(err, errNoBackend):
		x.reject(http.StatusServiceUnavailable, errNoBackend.Error())
	default:
		x.reject(http.StatusBadGateway, errNoResponse.Error())
	}
}

// abortIfCanceled ends the handler if the client has left. Without the panic, net/http would send 200 to a client that
// has only closed its sending side.
func (x *exchange) abortIfCanceled() {
	if x.in.Context().Err() != nil {
		panic(http.ErrAbortHandler)
	}
}

func (x *exchange) rejectLargeBody() {
	x.reject(http.StatusRequestEntityTooLarge, "the request body exceeds "+strconv.FormatInt(x.maxBody, 10)+" bytes")
}
