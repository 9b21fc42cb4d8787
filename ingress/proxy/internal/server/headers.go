package server

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/route/routeopt"
)

const (
	// hstsPolicy omits includeSubDomains, which would break the subdomains that have no certificate.
	hstsPolicy = "max-age=31536000"
	hstsAge    = 31536000
	hstsHeader = "Strict-Transport-Security"
	// preflightAge is how long a browser may cache the response to a CORS preflight request, in seconds.
	preflightAge = "7200"
)

// parseHeaders converts lines of the form "NAME: VALUE". A header without values is to be removed.
func parseHeaders(lines []string) http.Header {
	if len(lines) == 0 {
		return nil
	}
	h := make(http.Header)
	for _, line := range lines {
		if name, value := routeopt.Header(line); value != "" {
			h.Add(name, value)
		} else {
			h[http.CanonicalHeaderKey(name)] = nil
		}
	}
	return h
}

// override replaces the headers of h that are in changes. net/http omits a header without values, and adds no default
// for it.
func override(h, changes http.Header) {
	for name, values := range changes {
		h[name] = slices.Clip(values)
	}
}

// removeHeaders also removes spellings with underscores, because CGI and WSGI servers read X_Real_Ip as X-Real-Ip.
func removeHeaders(h http.Header, selected func(name string) bool) {
	for name := range h {
		if selected(hyphenate(name)) {
			delete(h, name)
		}
	}
}

// hyphenate replaces the characters that CGI and PHP do not distinguish from a hyphen.
func hyphenate(name string) string {
	return strings.ReplaceAll(strings.ReplaceAll(name, "_", "-"), ".", "-")
}

// removeHopHeaders removes the headers that apply to a single connection.
func removeHopHeaders(h http.Header) {
	for _, name := range append(listValues(h, "Connection"), "Connection", "Keep-Alive", "Proxy-Authorization", "Te", "Trailer", "Upgrade") {
		h.Del(name)
	}
}

// isForged reports whether a client's header must be dropped, because a server would trust it.
func (r *route) isForged(name string) bool {
	return hasPrefixFold(name, "X-Forwarded-") || strings.EqualFold(name, "X-Real-Ip") || strings.EqualFold(name, "Forwarded") ||
		slices.ContainsFunc(r.identityHeaders, func(identity string) bool { return strings.EqualFold(name, identity) })
}

// replaces reports whether the route sets or removes a request header. name is hyphenated.
func (r *route) replaces(name string) bool {
	for own := range r.requestHeaders {
		if strings.EqualFold(hyphenate(own), name) {
			return true
		}
	}
	return false
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// setForwarded describes the client to a server.
func (x *exchange) setForwarded(h http.Header) {
	client := "unknown"
	if x.client.IsValid() {
		client = x.client.String()
	}
	h["X-Forwarded-For"] = []string{client}
	h["X-Real-Ip"] = []string{client}
	h["X-Forwarded-Host"] = []string{x.in.Host}
	h["X-Forwarded-Proto"] = []string{x.scheme()}
}

// decorate applies the route's options to the header of a response, whether it comes from a task or from the proxy.
func (x *exchange) decorate(h http.Header) {
	if x.route == nil {
		return
	}
	for _, cookie := range x.cookies {
		h.Add("Set-Cookie", cookie)
	}
	if len(x.route.spec.GetCors()) > 0 {
		h["Access-Control-Allow-Origin"] = x.allowedOrigin()
	}
	if x.secure && x.route.spec.GetHsts() && !isStrongerHSTS(h.Get(hstsHeader)) {
		h.Set(hstsHeader, hstsPolicy)
	}
	override(h, x.route.responseHeaders)
	if len(x.route.spec.GetCors()) > 0 {
		h.Add("Vary", "Origin") // also if the route replaces Vary, or a cache would mix up the origins
	}
}

// isStrongerHSTS reports whether a task's policy lasts longer than hstsPolicy or also covers subdomains.
func isStrongerHSTS(policy string) bool {
	var age uint64
	subdomains := false
	for directive := range strings.SplitSeq(strings.ToLower(policy), ";") {
		switch name, value, _ := strings.Cut(directive, "="); strings.TrimSpace(name) {
		case "max-age":
			age, _ = strconv.ParseUint(strings.Trim(value, `" `), 10, 64)
		case "includesubdomains":
			subdomains = true
		}
	}
	return age > hstsAge || age > 0 && subdomains
}

// withoutDefaultPort returns an origin as browsers send it.
func withoutDefaultPort(origin string) string {
	if strings.HasPrefix(origin, "https:") {
		return strings.TrimSuffix(origin, ":443")
	}
	return strings.TrimSuffix(origin, ":80")
}

// allowedOrigin returns the values of Access-Control-Allow-Origin: one, or none if the request's origin is not listed.
func (x *exchange) allowedOrigin() []string {
	origin := strings.ToLower(x.in.Header.Get("Origin"))
	scheme, host, _ := strings.Cut(origin, "://")
	_, domain, _ := strings.Cut(host, ".")
	for _, allowed := range x.route.spec.GetCors() {
		switch withoutDefaultPort(strings.ToLower(allowed)) {
		case "*":
			// Do not echo the origin. With credentials, every site could then act as the user.
			return []string{"*"}
		case origin, scheme + "://*." + domain:
			return []string{origin}
		}
	}
	return nil
}

// isPreflight reports whether the request is a CORS preflight that the proxy responds to.
func (x *exchange) isPreflight() bool {
	return x.in.Method == http.MethodOptions && len(x.route.spec.GetCors()) > 0 && x.in.Header.Get("Access-Control-Request-Method") != ""
}

// preflight permits the requested method and headers. The route's response headers can narrow them.
func (x *exchange) preflight() {
	h := x.out.Header()
	h["Access-Control-Allow-Methods"] = x.in.Header["Access-Control-Request-Method"]
	h["Access-Control-Allow-Headers"] = x.in.Header["Access-Control-Request-Headers"]
	h.Set("Access-Control-Max-Age", preflightAge)
	x.respond(http.StatusNoContent)
}
