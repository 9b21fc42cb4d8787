package render

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/flags"
	"github.com/muster/muster/proto/label"
)

// Filters holds the --filter values by key. Values of one key are combined with OR, and different
// keys with AND.
type Filters map[string][]string

// FilterFlag defines --filter, which accepts only the allowed keys. note is appended to its help
// text.
func FilterFlag(fs *pflag.FlagSet, note string, allowed ...string) Filters {
	return filterFlag(fs, "f", "show", allowed, note)
}

// PruneFlag is FilterFlag for a command that removes the matching objects. There, -f is --force.
func PruneFlag(fs *pflag.FlagSet, allowed ...string) Filters {
	return filterFlag(fs, "", "remove", allowed, "")
}

func filterFlag(fs *pflag.FlagSet, short, does string, allowed []string, note string) Filters {
	f := make(Filters)
	flags.Repeatable(fs.VarPF(&filterValue{f, allowed}, "filter", short, does+" only what matches KEY=VALUE; keys are "+strings.Join(allowed, ", ")+note))
	return f
}

type filterValue struct {
	filters Filters
	allowed []string
}

// Set reads KEY=VALUE.
func (v *filterValue) Set(s string) error {
	key, value, found := strings.Cut(s, "=")
	key = strings.ToLower(strings.TrimSpace(key))
	if !found || !slices.Contains(v.allowed, key) {
		return command.Misusef("must be KEY=VALUE with one of the keys %s", strings.Join(v.allowed, ", "))
	}
	v.filters[key] = append(v.filters[key], strings.TrimSpace(value))
	return nil
}

// String is empty: there is no default.
func (v *filterValue) String() string { return "" }

// Type is the placeholder in help texts.
func (v *filterValue) Type() string { return "filter" }

// Match reports whether have is one of the values of key, or key is not used.
func (f Filters) Match(key, have string) bool {
	return f.match(key, func(want string) bool { return have == want })
}

// MatchPrefix is like Match, but each value matches as a prefix of have.
func (f Filters) MatchPrefix(key, have string) bool {
	return f.match(key, func(want string) bool { return strings.HasPrefix(have, want) })
}

// MatchPattern is like Match, but each value is a regular expression that may match anywhere in
// have. An invalid expression matches nothing: see CheckPattern.
func (f Filters) MatchPattern(key, have string) bool {
	return f.match(key, func(want string) bool {
		ok, err := regexp.MatchString(want, have)
		return ok && err == nil
	})
}

// CheckPattern rejects values of key that are not valid regular expressions.
func (f Filters) CheckPattern(key string) error {
	for _, v := range f[key] {
		if _, err := regexp.Compile(v); err != nil {
			return command.Misusef("--filter %q: %s must be a regular expression such as web or ^web$", key+"="+v, key)
		}
	}
	return nil
}

// MatchLabels reports whether labels contain every requested KEY or KEY=VALUE. Unlike other keys,
// labels are combined with AND, as in Docker.
func (f Filters) MatchLabels(key string, labels map[string]string) bool {
	return label.Match(labels, f[key]...)
}

func (f Filters) match(key string, is func(want string) bool) bool {
	return len(f[key]) == 0 || slices.ContainsFunc(f[key], is)
}

// Check rejects values of key that are not in allowed.
func (f Filters) Check(key string, allowed ...string) error {
	for _, v := range f[key] {
		if !slices.Contains(allowed, v) {
			return command.Misusef("--filter %q: %s must be one of %s", key+"="+v, key, strings.Join(allowed, ", "))
		}
	}
	return nil
}
