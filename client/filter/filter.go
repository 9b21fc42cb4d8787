// Package filter selects objects from a list with Docker's filters. The --filter flag of the commands
// and the Engine API share it. Filters run in the client; this package makes no calls.
package filter

// Filter is a key of --filter for objects of type T.
type Filter[T any] struct {
	Key string
	// Begins is set if values match as prefixes. It only affects the help text.
	Begins bool
	// Check rejects invalid values. If nil, all values are accepted.
	Check func(Values) error
	// Match reports whether an object passes the filter. If Match is nil, the code that lists the
	// objects must apply the filter.
	Match func(Values, T) bool
}

// Prefix filters by a prefix of a string.
func Prefix[T any](key string, of func(T) string) Filter[T] {
	return Filter[T]{Key: key, Begins: true, Match: func(f Values, t T) bool { return f.MatchPrefix(key, of(t)) }}
}

// Pattern filters by a regular expression that matches anywhere in a string.
func Pattern[T any](key string, of func(T) string) Filter[T] {
	return Filter[T]{
		Key:   key,
		Check: func(f Values) error { return f.CheckPattern(key) },
		Match: func(f Values, t T) bool { return f.MatchPattern(key, of(t)) },
	}
}

// Word filters by a string from a fixed set.
func Word[T any](key string, of func(T) string, allowed ...string) Filter[T] {
	return Filter[T]{
		Key:   key,
		Check: func(f Values) error { return f.Check(key, allowed...) },
		Match: func(f Values, t T) bool { return f.Match(key, of(t)) },
	}
}

// Labels filters by KEY or KEY=VALUE of a set of labels.
func Labels[T any](key string, of func(T) map[string]string) Filter[T] {
	return Filter[T]{Key: key, Match: func(f Values, t T) bool { return f.MatchLabels(key, of(t)) }}
}

// Check validates the filter values before any call is made.
func Check[T any](filters []Filter[T], values Values) error {
	for _, f := range filters {
		if f.Check == nil {
			continue
		}
		if err := f.Check(values); err != nil {
			return err
		}
	}
	return nil
}

// Selected reports whether t passes all filters.
func Selected[T any](filters []Filter[T], values Values, t T) bool {
	for _, f := range filters {
		if f.Match != nil && !f.Match(values, t) {
			return false
		}
	}
	return true
}
