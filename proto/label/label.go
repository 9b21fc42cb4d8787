// Package label matches objects against label filters.
package label

import "strings"

// Match reports whether labels satisfy every filter in wanted: KEY with any value, or KEY=VALUE.
func Match(labels map[string]string, wanted ...string) bool {
	for _, want := range wanted {
		key, value, hasValue := strings.Cut(want, "=")
		if have, ok := labels[key]; !ok || hasValue && have != value {
			return false
		}
	}
	return true
}
