package server

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"github.com/muster/muster/internal/route/routeopt"
)

// rawPath returns the request's path as the client encoded it. url.URL.EscapedPath would encode the whole path again if
// it had one unusual character, and so turn %2F into a slash. Only the bytes that are not printable ASCII, or that some
// servers read as delimiters, are escaped.
func (x *exchange) rawPath() string {
	if raw := x.in.URL.RawPath; raw != "" {
		return escape(raw, `#\`)
	}
	return cmp.Or(x.in.URL.EscapedPath(), "/")
}

// escape percent-encodes the given characters, and all bytes that are not printable ASCII.
func escape(raw, characters string) string {
	out := make([]byte, 0, len(raw))
	for _, c := range []byte(raw) {
		if c <= ' ' || c > '~' || strings.IndexByte(characters, c) >= 0 {
			out = fmt.Appendf(out, "%%%02X", c)
		} else {
			out = append(out, c)
		}
	}
	return string(out)
}

// setPath makes net/http send a raw path.
func setPath(u *url.URL, raw string) {
	if !strings.HasPrefix(raw, "//") {
		u.Opaque = raw
		return
	}
	// net/http would read such an opaque value as a host. RawPath works if all unusual characters are escaped.
	u.Path, u.RawPath = decode(raw), escape(raw, "\"<>^`{|}")
}

// rest returns the raw path after the route's prefix. It is empty or starts with a slash.
func (x *exchange) rest() string {
	raw := x.rawPath()
	for range len(x.route.prefix()) {
		if raw[0] == '%' {
			raw = raw[2:]
		}
		raw = raw[1:]
	}
	if hasPrefixFold(raw, "%2f") {
		return "/" + raw[len("%2f"):]
	}
	return raw
}

// rewrittenPath returns the raw path for the task, or "" if the route does not change it.
func (x *exchange) rewrittenPath() string {
	to, keepsRest := strings.CutSuffix(x.route.spec.GetRewriteTo(), "/*")
	if to = escape(to, ""); keepsRest || x.route.spec.GetStripPath() && x.route.prefix() != "" {
		return rooted(to + x.rest())
	}
	return to
}

// query returns the request's query with its question mark, or "".
func (x *exchange) query() string {
	if x.in.URL.RawQuery == "" && !x.in.URL.ForceQuery {
		return ""
	}
	return "?" + x.in.URL.RawQuery
}

func (x *exchange) requestURI() string { return x.rawPath() + x.query() }

// redirectLocation returns the target of the route's redirect for this request.
func (x *exchange) redirectLocation() string {
	target, keepsPath := routeopt.RedirectTarget(x.route.spec)
	if !keepsPath {
		return target
	}
	if target == "" {
		// A location that starts with two slashes would name a host of the client's choice.
		return "/" + strings.TrimLeft(x.rest(), "/") + x.query()
	}
	return target + x.rest() + x.query()
}
