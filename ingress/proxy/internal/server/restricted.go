package server

import (
	"encoding/hex"
	"strings"

	"github.com/muster/muster/internal/route/routeopt"
)

// maxDecodings is how often the servers behind the proxy are assumed to decode a path again.
const maxDecodings = 3

// reachesRestricted reports whether a task might resolve the request to the path of a route that does not allow the
// client, or that has other authentication. The request has a route, and that route allows the client.
func (x *exchange) reachesRestricted(t *table) bool {
	return x.mayReach(t, func(r *route) bool {
		sameLogin := r.spec.GetBasicAuth() == x.route.spec.GetBasicAuth() && r.spec.GetForwardAuth() == x.route.spec.GetForwardAuth()
		return !r.allows(x.client) || routeopt.Authenticates(r.spec) && !sameLogin
	}) != nil
}

// mayReach returns a selected route to whose path a task might resolve the request, or nil.
func (x *exchange) mayReach(t *table, selected func(*route) bool) *route {
	// Symfony, Laminas and IIS replace the path with these headers.
	for _, p := range append(append([]string{x.path()}, x.in.Header["X-Original-Url"]...), x.in.Header["X-Rewrite-Url"]...) {
		if strings.HasPrefix(p, "/") {
			if r := t.mayResolve(x.name, p, selected); r != nil {
				return r
			}
		}
	}
	rewritten := x.rewrittenPath()
	if rewritten == "" {
		return nil
	}
	// With strip-path, /app/admin reaches the tasks as /admin. A restricted "/" does not count, because the request's
	// route is then a deliberate exception to it.
	return t.mayResolve(x.name, decode(rewritten), func(r *route) bool {
		sameServer := r.serviceID == x.route.serviceID && r.spec.GetPort() == x.route.spec.GetPort()
		return sameServer && !r.spec.GetStripPath() && r.spec.GetRewriteTo() == "" && r.prefix() != "" && selected(r)
	})
}

// mayResolve returns a selected route to which a lenient server could resolve a path, or nil. It skips the routes that
// yield to the path's own route, so that /admin/public can be an exception to /admin.
func (t *table) mayResolve(name, path string, selected func(*route) bool) *route {
	var folded *foldedPath // computed on first use, because most hosts have no allow list
	shadowed := false
	for h := range t.matching(name) {
		for _, r := range h.routes {
			if selected(r) {
				if folded == nil {
					folded = new(fold(path))
				}
				if (!shadowed || folded.climbs) && folded.mayMatch(r) {
					return r
				}
			}
			shadowed = shadowed || r.matches(path)
		}
	}
	return nil
}

// foldedPath is a path without the differences that some server disregards.
type foldedPath struct {
	segments []string
	// climbs is set if the path has a ".." segment, and cut if a delimiter precedes the last segment. In both cases,
	// servers disagree on which segments remain.
	climbs, cut bool
}

// fold folds a decoded path. It disregards letter case (Express, ASP.NET), repeated encoding (a second proxy), empty
// segments, parameters (servlet containers), and the trailing dots, spaces and stream names of Windows.
func fold(path string) (f foldedPath) {
	for range maxDecodings {
		path = decode(path)
	}
	// Convert to upper case first, because that maps "ı" and "ſ" to ASCII letters.
	path = strings.ToLower(strings.ToUpper(path))
	delimited := false
	for s := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' || r == '\\' }) {
		f.cut = delimited
		if i := strings.IndexAny(s, ";?#\x00"); i >= 0 {
			s, delimited = s[:i], true
		}
		s, _, _ = strings.Cut(s, "::$")
		s = strings.TrimFunc(s, isBlank)
		f.climbs = f.climbs || s == ".."
		if s = strings.TrimRight(s, ". "); s != "" {
			f.segments = append(f.segments, s)
		}
	}
	return f
}

// isBlank reports whether Java, JavaScript or Python trims a character. U+FFFD replaces the Latin-1 forms.
func isBlank(r rune) bool {
	return r <= ' ' || r == '\u0085' || r == '\u00a0' || r == '\ufeff' || r == '\ufffd'
}

// decode replaces percent escapes. Unlike url.PathUnescape, it keeps malformed escapes and continues.
func decode(s string) string {
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '%' && i+2 < len(s) {
			if b, err := hex.DecodeString(s[i+1 : i+3]); err == nil {
				c = b[0]
				i += 2
			}
		}
		out = append(out, c)
	}
	return string(out)
}

// mayMatch reports whether some server would match the path with a route.
func (f foldedPath) mayMatch(r *route) bool {
	want, last := r.segments, ""
	for i, s := range f.segments {
		// Rails and Spring read /metrics.json as /metrics in another format.
		formatted := len(want) == 1 && i == len(f.segments)-1 && strings.HasPrefix(s, want[0]+".")
		switch {
		case len(want) > 0 && (s == want[0] || formatted):
			want, last = want[1:], s
		case f.climbs || f.cut: // the server may drop this segment
		default:
			// CGI and PHP run /admin.php for /admin.php/x.
			return len(want) == 0 && (!r.exact || strings.Contains(last, "."))
		}
	}
	return len(want) == 0
}
