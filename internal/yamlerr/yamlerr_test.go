package yamlerr_test

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/internal/yamlerr"
)

func TestExplain(t *testing.T) {
	parse := func(content []byte) error { return yaml.Unmarshal(content, new(yaml.Node)) }
	for content, want := range map[string]string{
		"a: |\n  b\n  \tc\n":                      "",
		"\ta: b\n":                                "f:1: invalid YAML: the line is indented with a tab",
		"a:\n  b: 1\n\tc: 2\n":                    "f:3: invalid YAML: the line is indented with a tab",
		"a:\n  - b\n  -\tc\n":                     "f:3: invalid YAML: the line is indented with a tab",
		"a:\n  b:\u00a01\n  c: 2\n":               "f:2: invalid YAML: the line has a no-break space (U+00A0)",
		"a:\n  b: 1\n  c: 2\n  d: 3\n  - e\n":     "f:5: invalid YAML: did not find expected key",
		"a: |\n  b\n  \tc\nd: 1\ne: 2\nf: g: h\n": "f:6: invalid YAML: mapping values are not allowed",
		"a: 1\nb: *c\n":                           "f:2: invalid YAML: unknown anchor 'c'",
	} {
		p, found := yamlerr.Explain([]byte(content), parse)
		if found != (want != "") || !strings.HasPrefix(p.In("f").Error(), want) {
			t.Errorf("%q: got %v, want %q", content, p.In("f"), want)
		}
	}
}
