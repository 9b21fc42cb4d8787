package routestats

import (
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/text"
)

// MaxEntries is the largest number of access log entries that one node returns, and the largest tail.
const MaxEntries = 1000

// Canceled is the name of status 0, which means that the client left before the response.
const Canceled = "canceled"

var statusFilter = lazyregexp.New(`^([1-9](\d\d|xx)|` + Canceled + `)$`)

// CheckStatus returns an InvalidArgument error unless s is a filter for [MatchesStatus].
func CheckStatus(s string) error {
	if !statusFilter.MatchString(s) {
		return errtext.Invalidf(`status %s: must be a code such as 502, a class such as 5xx, or "canceled"`, text.Quote(s))
	}
	return nil
}

// MatchesStatus reports whether a status, in decimal, matches a valid filter.
func MatchesStatus(filter, status string) bool {
	if filter == Canceled {
		return status == "0"
	}
	return strings.HasPrefix(status, strings.TrimSuffix(filter, "xx"))
}

// MatchesHost reports whether a request's host matches a filter, which may be a wildcard like the host of a route.
func MatchesHost(filter, host string) bool {
	if domain, isWildcard := strings.CutPrefix(filter, "*."); isWildcard {
		_, parent, _ := strings.Cut(host, ".")
		return parent == domain
	}
	return filter == host || filter == "*"
}
