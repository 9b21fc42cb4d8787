// Package prune parses the --filter flag of the prune commands.
package prune

import (
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/logprint"
	"github.com/muster/muster/cli/render"
)

// Filter returns a predicate that selects an object if it has every "label", has no "label!", and
// is older than "until".
func Filter(f render.Filters, now time.Time) (fits func(labels map[string]string, created time.Time) bool, err error) {
	until, err := Until(f, now)
	if err != nil {
		return nil, err
	}
	return func(labels map[string]string, created time.Time) bool {
		has := func(label string) bool { return render.Filters{"label": {label}}.MatchLabels("label", labels) }
		younger := func(t time.Time) bool { return !created.Before(t) }
		return f.MatchLabels("label", labels) && !slices.ContainsFunc(f["label!"], has) && !slices.ContainsFunc(until, younger)
	}, nil
}

// Until reads the times of the filter until.
func Until(f render.Filters, now time.Time) (list []time.Time, err error) {
	for _, v := range f["until"] {
		t, err := logprint.ParseTime(v, now)
		if err != nil {
			return nil, command.Misusef("--filter %q: until %w", "until="+v, err)
		}
		list = append(list, t)
	}
	return list, nil
}

// Overtaken reports whether a removal lost a race: since the object was listed, another client has
// removed it or started to use it. Pruning continues after such an error.
func Overtaken(err error) bool { return errdefs.IsNotFound(err) || errdefs.IsFailedPrecondition(err) }

// Bool reads a boolean filter. It returns fallback if the filter is not given.
func Bool(f render.Filters, key string, fallback bool) (bool, error) {
	if len(f[key]) == 0 {
		return fallback, nil
	}
	return f.Match(key, "true") || f.Match(key, "1"), f.Check(key, "true", "false", "1", "0")
}
