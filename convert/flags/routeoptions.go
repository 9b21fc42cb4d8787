package flags

import (
	"errors"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/route/routeopt"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

var errUnknownKey = errors.New("unknown key")

// setRouteOption sets one of [routeopt.Fields]. A list gets further values. Package spec validates the result.
func setRouteOption(r *clusterpb.Route, key, value string) (err error) {
	switch key {
	case "basic-auth":
		r.BasicAuth, err = Name.Parse(value)
	case "realm":
		r.Realm, err = Name.Parse(value)
	case "forward-auth":
		r.ForwardAuth, err = Name.Parse(value)
	case "auth-headers":
		r.AuthHeaders = append(r.GetAuthHeaders(), splitList(value)...)
	case "auth-signin":
		r.AuthSignin, err = Name.Parse(value)
	case "request-header":
		r.RequestHeaders = append(r.GetRequestHeaders(), value)
	case "response-header":
		r.ResponseHeaders = append(r.GetResponseHeaders(), value)
	case "hsts":
		r.Hsts, err = Bool.Parse(value)
	case "cors":
		r.Cors = append(r.GetCors(), splitList(value)...)
	case "redirect-to":
		r.RedirectTo, err = parseRedirect(value)
	case "redirect-status":
		r.RedirectStatus, err = Count.Parse(value)
	case "rewrite-to":
		r.RewriteTo, err = Name.Parse(value)
	case "max-body":
		r.MaxBody, err = Size.Parse(value)
	case "rate-limit":
		r.RateLimit, r.RatePeriod, err = parseRate(value)
	case "rate-burst":
		r.RateBurst, err = Count.Parse(value)
	case "timeout":
		if r.Timeout, err = Duration.Parse(value); r.GetTimeout().AsDuration() == 0 {
			r.Timeout = nil
		}
	default:
		return errorf("%w %q: %s", errUnknownKey, key, routeForm())
	}
	if err != nil {
		return errorf("%s %q %s", key, value, err)
	}
	return nil
}

// isRouteList reports whether a key may be repeated.
func isRouteList(key string) bool {
	for _, f := range routeopt.Fields(nil) {
		if f.Key == key {
			return f.List
		}
	}
	return key == "allow"
}

func splitList(s string) (items []string) {
	for item := range strings.SplitSeq(s, ";") {
		items = append(items, strings.TrimSpace(item))
	}
	return items
}

// parseRedirect expands a bare host name to a redirect that keeps the path.
func parseRedirect(s string) (string, error) {
	if s == "" || strings.ContainsAny(s, "/:*") {
		return Name.Parse(s)
	}
	host, err := parseRouteHost(s)
	if err != nil {
		return "", errors.New("must be a host name, a URL or a path")
	}
	return "https://" + host + "/*", nil
}

// parseRate parses REQUESTS[/PERIOD]. The period is nil for a second.
func parseRate(s string) (uint32, *durationpb.Duration, error) {
	count, unit, hasPeriod := strings.Cut(s, "/")
	if !hasPeriod {
		unit = "s"
	}
	if len(unit) == 1 {
		unit = "1" + unit
	}
	n, badCount := Count.Parse(count)
	period, badPeriod := Duration.Parse(unit)
	switch {
	case badCount != nil || badPeriod != nil || n == 0:
		return 0, nil, errors.New("must be a number of requests in a period, such as 10/s, 600/m or 5/30s")
	case period.AsDuration() == time.Second:
		return n, nil, nil
	}
	return n, period, nil
}
