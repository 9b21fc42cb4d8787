package rest

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/muster/muster/client/filter"
)

// Filters reads the "filters" parameter and rejects keys that are not allowed.
func (c *Call) Filters(allowed ...string) (filter.Values, error) {
	filters, err := parseFilters(c.Query.Get("filters"))
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(filters)) {
		if !slices.Contains(allowed, key) {
			return nil, Invalidf("invalid filter '%s': the keys are %s", key, strings.Join(allowed, ", "))
		}
	}
	return filters, nil
}

// FiltersOf is [Call.Filters] for the filters of a list command. It also validates their values.
// filter.Selected applies them.
func FiltersOf[T any](c *Call, known []filter.Filter[T]) (filter.Values, error) {
	keys := make([]string, len(known))
	for i, f := range known {
		keys[i] = f.Key
	}
	filters, err := c.Filters(keys...)
	if err != nil {
		return nil, err
	}
	return filters, filter.Check(known, filters)
}

// parseFilters reads both of Docker's forms: {"KEY":{"VALUE":true}} and {"KEY":["VALUE"]}.
func parseFilters(written string) (filter.Values, error) {
	var (
		filters = make(filter.Values)
		sets    map[string]map[string]bool
		lists   map[string][]string
	)
	switch {
	case written == "":
	case json.Unmarshal([]byte(written), &sets) == nil:
		for key, set := range sets {
			filters[key] = slices.Sorted(maps.Keys(set)) // Docker ignores the booleans too
		}
	case json.Unmarshal([]byte(written), &lists) == nil:
		maps.Copy(filters, lists)
	default:
		return nil, Invalidf(`invalid filter: must be JSON such as {"label":["KEY=VALUE"]}`)
	}
	return filters, nil
}
