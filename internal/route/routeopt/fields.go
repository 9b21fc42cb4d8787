package routeopt

import (
	"strconv"
	"strings"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Field is an option in the syntax of --route.
type Field struct {
	Key string
	// Values is empty if the option has its default. Only a list has several values.
	Values []string
	List   bool
}

// Fields returns all options of a route, including those that are not set.
func Fields(r *clusterpb.Route) []Field {
	one := func(key string, isSet bool, value string) Field {
		if !isSet {
			return Field{Key: key}
		}
		return Field{Key: key, Values: []string{value}}
	}
	text := func(key, value string) Field { return one(key, value != "", value) }
	number := func(key string, n uint32) Field { return one(key, n != 0, strconv.FormatUint(uint64(n), 10)) }
	return []Field{
		text("basic-auth", r.GetBasicAuth()),
		text("realm", r.GetRealm()),
		text("forward-auth", r.GetForwardAuth()),
		{"auth-headers", r.GetAuthHeaders(), true},
		text("auth-signin", r.GetAuthSignin()),
		{"request-header", r.GetRequestHeaders(), true},
		{"response-header", r.GetResponseHeaders(), true},
		one("hsts", r.GetHsts(), "true"),
		{"cors", r.GetCors(), true},
		text("redirect-to", r.GetRedirectTo()),
		number("redirect-status", r.GetRedirectStatus()),
		text("rewrite-to", r.GetRewriteTo()),
		one("max-body", r.GetMaxBody() != 0, sizeText(r.GetMaxBody())),
		one("rate-limit", r.GetRateLimit() != 0, strconv.FormatUint(uint64(r.GetRateLimit()), 10)+"/"+periodText(RatePeriod(r))),
		number("rate-burst", r.GetRateBurst()),
		one("timeout", r.GetTimeout() != nil, r.GetTimeout().AsDuration().String()),
	}
}

// RatePeriod returns the period to which a route's rate limit refers.
func RatePeriod(r *clusterpb.Route) time.Duration {
	if r.GetRatePeriod() == nil {
		return time.Second
	}
	return r.GetRatePeriod().AsDuration()
}

func periodText(d time.Duration) string {
	if unit, ok := map[time.Duration]string{time.Second: "s", time.Minute: "m", time.Hour: "h"}[d]; ok {
		return unit
	}
	return d.String()
}

// sizeText formats a size exactly, in the largest possible unit.
func sizeText(n int64) string {
	unit := ""
	for larger := range strings.SplitSeq("kmg", "") {
		if n%1024 == 0 {
			n, unit = n/1024, larger
		}
	}
	return strconv.FormatInt(n, 10) + unit
}
