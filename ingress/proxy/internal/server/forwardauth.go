package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/muster/muster/internal/route/routeopt"
)

const (
	// authTimeout limits an exchange with an authentication server.
	authTimeout = 30 * time.Second
	// maxApproval is the size up to which the body of an approval is read, so that its connection can be reused.
	maxApproval = 64 << 10
)

var errHostLocal = errors.New("the authentication server has a loopback or link-local address")

// newOutsideTransport returns the transport for authentication servers outside the cluster.
func newOutsideTransport() *http.Transport {
	dialer := net.Dialer{Timeout: headerTimeout, Control: func(_, addr string, _ syscall.RawConn) error {
		if routeopt.IsHostLocal(parseAddr(addr)) {
			return errHostLocal
		}
		return nil
	}}
	return &http.Transport{
		DialContext: dialer.DialContext, DisableCompression: true, TLSHandshakeTimeout: headerTimeout,
		MaxIdleConnsPerHost: maxIdlePerBackend, IdleConnTimeout: backendIdleTimeout, MaxResponseHeaderBytes: maxResponseHeader,
	}
}

// passesForwardAuth asks the route's authentication server. If it returns false, it has responded.
func (x *exchange) passesForwardAuth() bool {
	ctx, cancel := context.WithTimeout(x.in.Context(), authTimeout)
	defer cancel()
	defer x.releaseBackend()
	verdict, err := x.askAuthServer(ctx)
	if err != nil {
		x.err = fmt.Errorf("forward authentication: %w", err)
		x.failAuth()
		return false
	}
	defer func() { _ = verdict.Body.Close() }()
	x.cookies = verdict.Header["Set-Cookie"] // the server may have renewed the session
	switch signin := x.route.spec.GetAuthSignin(); {
	case verdict.StatusCode/100 == 2:
		_, _ = io.CopyN(io.Discard, verdict.Body, maxApproval)
		x.identity = make(http.Header)
		for _, name := range x.route.spec.GetAuthHeaders() {
			x.identity[http.CanonicalHeaderKey(name)] = verdict.Header.Values(name)
		}
		return true
	case verdict.StatusCode == http.StatusUnauthorized && signin != "":
		x.redirect(x.withReturnURL(signin), http.StatusFound)
	case verdict.StatusCode < http.StatusOK:
		x.failAuth()
	default:
		verdict.Header.Del("Set-Cookie")
		x.relay(verdict)
	}
	return false
}

// askAuthServer sends the request's header to the authentication server. It describes the request both as Traefik and
// as ingress-nginx do, because servers such as Authelia have an endpoint for each.
func (x *exchange) askAuthServer(ctx context.Context) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, x.route.spec.GetForwardAuth(), nil)
	if err != nil {
		return nil, err
	}
	r.Header = x.in.Header.Clone()
	removeHopHeaders(r.Header)
	removeHeaders(r.Header, func(name string) bool {
		return x.route.isForged(name) || strings.EqualFold(name, "Expect") || hasPrefixFold(name, "Content-") ||
			hasPrefixFold(name, "X-Original-") || hasPrefixFold(name, "X-Auth-Request-")
	})
	x.setForwarded(r.Header)
	r.Header.Set("X-Forwarded-Method", x.in.Method)
	r.Header.Set("X-Forwarded-Uri", x.requestURI())
	r.Header.Set("X-Original-Method", x.in.Method)
	r.Header.Set("X-Original-Url", x.originalURL())
	if x.route.authIsOutside {
		return x.outside.RoundTrip(r)
	}
	return x.send(r, func(of *route) *route { return of.authServer }, x.sendOnce) //nolint:contextcheck // r has the context
}

// relay passes an authentication server's refusal to the client. It is usually a login page or a redirect to one.
func (x *exchange) relay(r *http.Response) {
	removeHopHeaders(r.Header)
	x.out.Header()["Content-Type"] = nil // keeps net/http from guessing a type
	maps.Copy(x.out.Header(), r.Header)
	x.respond(r.StatusCode)
	_, x.err = io.Copy(&x.out, r.Body)
}

func (x *exchange) originalURL() string { return x.scheme() + "://" + x.in.Host + x.requestURI() }

// withReturnURL adds the parameter from which oauth2-proxy and Authelia learn where to go after the login. On
// the same host, its value is a path, because oauth2-proxy accepts a URL only for the domains of --whitelist-domain.
func (x *exchange) withReturnURL(signin string) string {
	u, err := url.Parse(signin)
	if err != nil || u.Query().Has("rd") {
		return signin
	}
	back := x.originalURL()
	if u.Host == "" {
		back = "/" + strings.TrimLeft(x.requestURI(), "/")
	}
	u.RawQuery = strings.TrimPrefix(u.RawQuery+"&rd="+url.QueryEscape(back), "&")
	return u.String()
}
