package server

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

const unavailablePage = `<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Temporarily unavailable</title>
<body style="font-family: system-ui, sans-serif; max-width: 36em; margin: 20vh auto; padding: 0 1em">
<h1>This site is temporarily unavailable</h1>
<p>Please try again in a few minutes.</p>
<p><small>Error %d: %s</small></p>
</body>
</html>
`

// isPageLoad reports whether a browser will display the response. Scripts and API clients do not request HTML.
func (x *exchange) isPageLoad() bool { return hasPrefixFold(x.in.Header.Get("Accept"), "text/html") }

// errorBody returns the content of one of the proxy's own error responses.
func (x *exchange) errorBody(code int, reason string) (contentType, body string) {
	if code >= http.StatusBadGateway && code <= http.StatusGatewayTimeout && x.isPageLoad() {
		return "text/html; charset=utf-8", fmt.Sprintf(unavailablePage, code, html.EscapeString(reason))
	}
	return "text/plain; charset=utf-8", reason + "\n"
}

// serveRedirect applies redirect-to. It does not send a redirect that loops, because a browser would cache it and keep
// looping after the routes are corrected.
func (x *exchange) serveRedirect(t *table) {
	find := func(host, path string) *clusterpb.Route {
		if r := t.route(host, path); r != nil {
			return r.spec
		}
		return nil
	}
	if routeopt.RedirectsForever(x.name, x.path(), find) {
		x.reject(http.StatusLoopDetected, "the routes redirect this request in a loop")
		return
	}
	x.redirect(x.redirectLocation(), routeopt.RedirectStatus(x.route.spec))
}

// lacksSlash reports whether a browser loads /app from a route that strips that prefix. The task would serve its root
// page, whose relative links work only from /app/.
func (x *exchange) lacksSlash(t *table) bool {
	return x.route.spec.GetStripPath() && x.path() == x.route.prefix() && x.in.Method == http.MethodGet && x.isPageLoad() &&
		t.route(x.name, x.path()+"/") == x.route
}

// restorePrefix adds a stripped prefix to a task's redirect, if the client would otherwise get 404 from the proxy. A
// location that a route serves may be intended, such as the login page of another service.
func (x *exchange) restorePrefix(h http.Header) {
	if !x.route.spec.GetStripPath() || x.route.exact {
		return
	}
	location := h.Get("Location")
	u, err := url.Parse(location)
	if err != nil || !strings.HasPrefix(u.Path, "/") || !x.isOwnSite(u) || x.table.Load().route(x.name, u.Path) != nil {
		return
	}
	prefix := &url.URL{Path: x.route.prefix()}
	u.Path, u.RawPath = prefix.Path+u.Path, prefix.EscapedPath()+u.EscapedPath()
	h.Set("Location", u.String())
}

// isOwnSite reports whether a client would send its request for u to the routes of this host. Another port may belong
// to another server, and another scheme to a native application.
func (x *exchange) isOwnSite(u *url.URL) bool {
	if u.Host == "" {
		return u.Scheme == ""
	}
	isProxyPort := slices.Contains([]string{"", "80", "443"}, u.Port()) || strings.EqualFold(u.Host, x.in.Host)
	return slices.Contains([]string{"", "http", "https"}, u.Scheme) && hostName(u.Host) == x.name && isProxyPort
}
