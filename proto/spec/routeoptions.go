package spec

import (
	"cmp"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/muster/muster/internal/route/routeopt"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Limits on the options of a route.
const (
	maxOptionValues = 32
	maxOptionLength = 4096
	maxRatePeriod   = 24 * time.Hour
	maxRouteTimeout = 30 * 24 * time.Hour
)

func validateRouteOptions(r *clusterpb.Route) error {
	name := "route " + RouteName(r) + ": "
	for _, f := range routeopt.Fields(r) {
		if len(f.Values) > maxOptionValues {
			return invalid("%s%s has %d values: at most %d", name, f.Key, len(f.Values), maxOptionValues)
		}
		for _, v := range f.Values {
			if len(v) > maxOptionLength || strings.ContainsFunc(v, func(c rune) bool { return c < ' ' || c == 0x7f }) {
				return invalid("%s%s %s: use at most %d bytes, without control characters", name, f.Key, text.Quote(v), maxOptionLength)
			}
		}
	}
	if problem := cmp.Or(authProblem(r), headerProblem(r), redirectProblem(r), rewriteProblem(r), limitProblem(r)); problem != "" {
		return invalid("%s%s", name, problem)
	}
	return nil
}

func authProblem(r *clusterpb.Route) string {
	switch {
	case r.GetBasicAuth() != "" && r.GetForwardAuth() != "":
		return "basic-auth and forward-auth cannot be used together"
	case r.GetRealm() != "" && r.GetBasicAuth() == "":
		return "realm needs basic-auth"
	case r.GetForwardAuth() == "" && (len(r.GetAuthHeaders()) > 0 || r.GetAuthSignin() != ""):
		return "auth-headers and auth-signin need forward-auth"
	case r.GetForwardAuth() == "":
		return ""
	}
	u := parseTarget(r.GetForwardAuth())
	if u == nil || u.Host == "" {
		return "forward-auth " + text.Quote(r.GetForwardAuth()) + ": use a URL such as http://SERVICE:PORT/PATH, with http or https, a port up to 65535, and without a user"
	}
	if a, err := netip.ParseAddr(u.Hostname()); err == nil && routeopt.IsHostLocal(a) || strings.EqualFold(u.Hostname(), "localhost") {
		return "forward-auth cannot use the local address " + u.Hostname() + ": name the service instead"
	}
	if s := r.GetAuthSignin(); s != "" && parseTarget(s) == nil {
		return "auth-signin " + text.Quote(s) + ": use a URL or a path"
	}
	return ""
}

// parseTarget parses an HTTP URL or an absolute path. It returns nil for anything else.
func parseTarget(s string) *url.URL {
	u, err := url.Parse(s)
	if err != nil || u.User != nil || strings.ContainsAny(s, ` \`) {
		return nil
	}
	n, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16)
	isURL := (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && err == nil && n > 0
	if isURL || strings.HasPrefix(s, "/") && !strings.HasPrefix(s, "//") {
		return u
	}
	return nil
}

func headerProblem(r *clusterpb.Route) string {
	names := slices.Clone(r.GetAuthHeaders())
	if slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, "Host") }) {
		return "auth-headers cannot contain Host"
	}
	for _, line := range slices.Concat(r.GetRequestHeaders(), r.GetResponseHeaders()) {
		name, value := routeopt.Header(line)
		if !strings.Contains(line, ":") || strings.EqualFold(name, "Host") && (value == "" || !httpguts.ValidHostHeader(value)) {
			return "header " + text.Quote(line) + `: use "NAME: VALUE", or "NAME:" to remove a header`
		}
		names = append(names, name)
	}
	framing := []string{"Connection", "Content-Length", "Keep-Alive", "Te", "Trailer", "Transfer-Encoding", "Upgrade"}
	for _, name := range names {
		switch {
		case !httpguts.ValidHeaderFieldName(name):
			return "header name " + text.Quote(name) + ": use letters, digits and hyphens"
		case slices.Contains(framing, http.CanonicalHeaderKey(name)):
			return "header " + name + " is managed by the proxy, and cannot be set"
		}
	}
	for _, origin := range r.GetCors() {
		u := parseTarget(strings.Replace(origin, "://*.", "://", 1))
		if origin != "*" && (u == nil || u.Host == "" || !strings.HasSuffix(origin, u.Host) || u.Path != "" || strings.Contains(u.Host, "*")) {
			return "cors " + text.Quote(origin) + ": use *, or an origin such as https://app.example.org or https://*.example.org"
		}
	}
	return ""
}

func redirectProblem(r *clusterpb.Route) string {
	target, keepsPath := routeopt.RedirectTarget(r)
	u, status := parseTarget(cmp.Or(target, "/")), routeopt.RedirectStatus(r)
	switch {
	case r.GetRedirectTo() == "" && r.GetRedirectStatus() != 0:
		return "redirect-status needs redirect-to"
	case r.GetRedirectTo() == "":
		return ""
	case u == nil || strings.ContainsAny(target, "*$") || keepsPath && strings.ContainsAny(target, "?#"):
		return "redirect-to " + text.Quote(r.GetRedirectTo()) + ": use a URL or a path, which may end in /* to keep the rest of the path"
	case status < http.StatusMovedPermanently || status > http.StatusPermanentRedirect || status > http.StatusSeeOther && status < http.StatusTemporaryRedirect:
		return "redirect-status " + strconv.Itoa(status) + ": use 301, 302, 303, 307 or 308"
	}
	// Behind a proxy that terminates TLS, a route with tls=off also receives the requests for https://HOST.
	sameHost := u.Host == "" || strings.EqualFold(u.Host, r.GetHost())
	if sameHost && RoutePath(&clusterpb.Route{Path: u.Path, Exact: r.GetExact()}) == RoutePath(r) {
		return "redirect-to " + text.Quote(r.GetRedirectTo()) + " leads back to this route"
	}
	return ""
}

func rewriteProblem(r *clusterpb.Route) string {
	switch path := r.GetRewriteTo(); {
	case path == "":
	case r.GetStripPath() || r.GetRedirectTo() != "":
		return "rewrite-to cannot be used with strip-path or redirect-to"
	case validateRoutePath(strings.TrimSuffix(path, "/*")) != nil || strings.HasSuffix(path, "//*") || strings.Contains(path, "$"):
		return "rewrite-to " + text.Quote(path) + ": use a plain path, which may end in /* to keep the rest of the path"
	}
	return ""
}

func limitProblem(r *clusterpb.Route) string {
	switch period, timeout := routeopt.RatePeriod(r), r.GetTimeout().AsDuration(); {
	case r.GetMaxBody() < 0:
		return "max-body must not be negative"
	case r.GetRateLimit() == 0 && (r.GetRateBurst() != 0 || r.GetRatePeriod() != nil):
		return "rate-burst and a period need a rate-limit above 0"
	case period < time.Second || period > maxRatePeriod:
		return "rate-limit period " + period.String() + ": use 1s to 24h"
	case r.GetTimeout() != nil && (timeout < time.Millisecond || timeout > maxRouteTimeout):
		return "timeout " + timeout.String() + ": use 1ms to 30d"
	}
	return ""
}

func validateTrustedProxies(prefixes []string) error {
	if len(prefixes) > maxAllowed {
		return invalid("%d trusted proxies: at most %d", len(prefixes), maxAllowed)
	}
	for _, s := range prefixes {
		p, err := prefix("trusted proxy", s)
		if err != nil {
			return err
		}
		if p.Bits() == 0 {
			return invalid("trusted proxy %s would let every client choose its own address: list only the proxies", s)
		}
	}
	return nil
}
