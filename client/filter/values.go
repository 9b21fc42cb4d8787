package filter

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/proto/label"
)

// Values holds the --filter values by key. Values of one key are combined with OR, and different
// keys with AND.
type Values map[string][]string

// ValueError is the error for an invalid value of a filter. It matches errdefs.ErrInvalidArgument.
type ValueError struct {
	Key, Value string
	// Err describes the allowed values.
	Err error
}

// Error names the filter as the flag of a command.
func (e *ValueError) Error() string { return fmt.Sprintf("--filter %q: %v", e.Key+"="+e.Value, e.Err) }

// Unwrap returns Err.
func (e *ValueError) Unwrap() error { return e.Err }

func invalidValue(key, value, format string, args ...any) error {
	return &ValueError{key, value, errtext.Invalidf(format, args...)}
}

// Match reports whether the object's value (the "have" argument) equals one of the values given for key. It returns
// true if key was not given.
func (f Values) Match(key, have string) bool {
	return f.match(key, func(want string) bool { return have == want })
}

// MatchPrefix is like Match, but each filter value matches as a prefix.
func (f Values) MatchPrefix(key, have string) bool {
	return f.match(key, func(want string) bool { return strings.HasPrefix(have, want) })
}

// MatchPattern is like Match, but each filter value is an unanchored regular expression. An invalid
// expression matches nothing: see CheckPattern.
func (f Values) MatchPattern(key, have string) bool {
	return f.match(key, func(want string) bool {
		ok, err := regexp.MatchString(want, have)
		return ok && err == nil
	})
}

// CheckPattern rejects values of key that are not valid regular expressions.
func (f Values) CheckPattern(key string) error {
	for _, v := range f[key] {
		if _, err := regexp.Compile(v); err != nil {
			return invalidValue(key, v, "%s must be a regular expression such as web or ^web$", key)
		}
	}
	return nil
}

// MatchLabels reports whether labels contain every requested KEY or KEY=VALUE. Unlike other keys,
// labels are combined with AND, as in Docker.
func (f Values) MatchLabels(key string, labels map[string]string) bool {
	return label.Match(labels, f[key]...)
}

func (f Values) match(key string, is func(want string) bool) bool {
	return len(f[key]) == 0 || slices.ContainsFunc(f[key], is)
}

// Check rejects values of key that are not in allowed.
func (f Values) Check(key string, allowed ...string) error {
	for _, v := range f[key] {
		if !slices.Contains(allowed, v) {
			return invalidValue(key, v, "%s must be one of %s", key, strings.Join(allowed, ", "))
		}
	}
	return nil
}
