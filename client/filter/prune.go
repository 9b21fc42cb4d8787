package filter

import (
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/convert/flags"
)

// Prune returns a predicate that selects an object if it has every "label", has no "label!", and
// is older than "until".
func Prune(f Values, now time.Time) (fits func(labels map[string]string, created time.Time) bool, err error) {
	until, err := Until(f, now)
	if err != nil {
		return nil, err
	}
	return func(labels map[string]string, created time.Time) bool {
		has := func(label string) bool { return Values{"label": {label}}.MatchLabels("label", labels) }
		younger := func(t time.Time) bool { return !created.Before(t) }
		return f.MatchLabels("label", labels) && !slices.ContainsFunc(f["label!"], has) && !slices.ContainsFunc(until, younger)
	}, nil
}

// Until parses the values of the "until" filter.
func Until(f Values, now time.Time) (list []time.Time, err error) {
	for _, v := range f["until"] {
		t, err := flags.ParseTime(v, now)
		if err != nil {
			return nil, invalidValue("until", v, "until %w", err)
		}
		list = append(list, t)
	}
	return list, nil
}

// LostRace reports whether a removal lost a race: since the object was listed, another client has
// removed it or started to use it. Pruning continues after such an error.
func LostRace(err error) bool { return errdefs.IsNotFound(err) || errdefs.IsFailedPrecondition(err) }

// Bool reads a boolean filter. It returns fallback if the filter is not given.
func Bool(f Values, key string, fallback bool) (bool, error) {
	if len(f[key]) == 0 {
		return fallback, nil
	}
	return f.Match(key, "true") || f.Match(key, "1"), f.Check(key, "true", "false", "1", "0")
}
