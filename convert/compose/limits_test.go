package compose_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/muster/muster/convert/compose"
)

func TestLimits(t *testing.T) {
	const app = "services:\n  app: {image: app}\n"
	entries := func(n int, body string) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, "  e%d: %s\n", i, body)
		}
		return b.String()
	}
	nested := func(n int) string { return app + "x-a: " + strings.Repeat("[", n) + "1" + strings.Repeat("]", n) }
	for name, tt := range map[string]struct{ text, want string }{
		// The images are invalid. The test expects the limit error rather than an image error, which proves that
		// the merge did not run.
		"too many services": {app + entries(1000, "{image: []}"), "stack s declares at least 1001 objects, but the limit is 1000"},
		"too many in total": {app + "networks:\n" + entries(500, "") + "volumes:\n" + entries(500, ""), "at least 1001 objects"},
		"at the limit":      {app + "networks:\n  default:\nvolumes:\n" + entries(998, ""), ""},
		"inactive profiles": {app + entries(1000, "{image: app, profiles: [debug]}"), ""},
		"external volumes":  {app + "volumes:\n" + entries(1000, "{external: true}"), ""},
		"a reset section":   {app + "volumes:\n" + entries(1000, "") + "---\nvolumes: !reset {}\n", ""},
		"too many replicas": {"services: {app: {image: app, scale: 4294967296}}", "from 0 to 65533"},
		"deepest nesting":   {nested(99), ""},
		"nested too deeply": {nested(100), "stdin:3: values are nested more than 100 levels deep"},
	} {
		_, err := compose.Load(t.Context(), fromText(t.TempDir(), tt.text))
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %.200v, want %q", name, err, tt.want)
		}
	}
}
