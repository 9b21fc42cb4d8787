package logdriver

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/muster/muster/internal/text"
)

// Attributes are repeated with every line, and a line must fit into a datagram.
const (
	maxAttribute  = 1 << 10 // bytes of a name or a value
	maxAttributes = 8 << 10 // bytes of all
)

// Selector selects labels or environment variables by name. The zero value selects none.
type Selector struct {
	names   []string
	pattern *regexp.Regexp
}

func (s Selector) selects(name string) bool {
	// As in Docker, an empty pattern is none: it must not publish the whole environment.
	return slices.Contains(s.names, name) || s.pattern != nil && s.pattern.String() != "" && s.pattern.MatchString(name)
}

// Attributes returns the labels and variables (NAME=VALUE) of a container that the
// options select. A variable wins over a label of the same name. Values are cut at
// 1 KiB, and what exceeds 8 KiB in all, in order of names, is left out.
func (c Config) Attributes(labels map[string]string, env []string) map[string]string {
	selected := make(map[string]string)
	for name, value := range labels {
		if c.Labels.selects(name) {
			selected[name] = value
		}
	}
	for _, entry := range env {
		if name, value, ok := strings.Cut(entry, "="); ok && c.Env.selects(name) {
			selected[name] = value
		}
	}
	attrs, size := make(map[string]string), 0
	for _, key := range slices.Sorted(maps.Keys(selected)) {
		name, value := text.Clean(key, maxAttribute), text.Clean(selected[key], maxAttribute)
		if size += len(name) + len(value); size > maxAttributes {
			break
		}
		attrs[name] = value
	}
	return attrs
}
