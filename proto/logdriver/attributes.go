package logdriver

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/muster/muster/internal/text"
)

// Size limits for attributes. They are sent with every line, and a line must fit into a datagram.
const (
	maxAttribute  = 1 << 10 // bytes of a name or a value
	maxAttributes = 8 << 10 // total bytes
)

// Selector selects labels or environment variables by name. The zero value selects none.
type Selector struct {
	names   []string
	pattern *regexp.Regexp
}

func (s Selector) selects(name string) bool {
	// As in Docker, an empty pattern matches nothing. Otherwise it would expose the whole environment.
	return slices.Contains(s.names, name) || s.pattern != nil && s.pattern.String() != "" && s.pattern.MatchString(name)
}

// Attributes returns a container's labels and variables (NAME=VALUE), as selected by the log options. A variable
// overrides a label of the same name. Values are truncated to 1 KiB. Attributes are added in name order until the
// total would exceed 8 KiB.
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
