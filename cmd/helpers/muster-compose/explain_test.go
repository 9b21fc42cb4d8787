package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/muster/muster/cmd/helpers/internal/frontend"
)

func TestErrorsNameTheLineAndTheCause(t *testing.T) {
	const (
		web      = "services:\n  web:\n    image: a\n"
		unclosed = "A=1\nB=\"x\nC=3\nD=4\n"
		tab      = ": invalid YAML: the line is indented with a tab"
		noBreak  = ": invalid YAML: the line has a no-break space"
	)
	type files = map[string]string
	for name, tt := range map[string]struct {
		files files
		want  string
	}{
		"tab":                  {files{"compose.yaml": web + "\tuser: b\n"}, "compose.yaml:4" + tab},
		"after a key":          {files{"compose.yaml": web + "    user:\u00a0b\n"}, "compose.yaml:4" + noBreak},
		"as indentation":       {files{"compose.yaml": "services:\n\u00a0\u00a0web:\n    image: a\n"}, "compose.yaml:2" + noBreak},
		"in place of a map":    {files{"compose.yaml": "services:\n  web:\n    image:\u00a0a\n"}, "compose.yaml:3" + noBreak},
		"in an override":       {files{"compose.yaml": web, "compose.override.yaml": "services:\n\tweb: {}\n"}, "compose.override.yaml:2" + tab},
		"in an included file":  {files{"compose.yaml": "include: [b.yaml]\n", "b.yaml": "services:\n\tweb: {}\n"}, "b.yaml:2" + tab},
		"unexpected token":     {files{"compose.yaml": web + "    user: b\n    - c\n"}, "compose.yaml:5: invalid YAML: did not find expected key"},
		"valid no-break space": {files{"compose.yaml": web + "    command: |\n      \u00a0b\n    bad: 1\n"}, "bad"},
		".env":                 {files{"compose.yaml": web, ".env": unclosed}, ".env: line 2: "},
		"env_file":             {files{"compose.yaml": web + "    env_file: web.env\n", "web.env": unclosed}, "web.env: line 2: "},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			t.Setenv("MUSTER_ENGINE_HOST", "unix:///nonexistent")
			t.Setenv("DOCKER_CONFIG", t.TempDir())
			for name, content := range tt.files {
				if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var plugin pluginDir
			defer plugin.remove()
			var got strings.Builder
			status := frontend.Program{
				Commands: allCommands(&plugin), Report: func(_ io.Writer, err error) int { return report(&got, err) },
			}.Run([]string{"compose", "config", "--quiet"})
			if status != 1 || !strings.Contains(got.String(), tt.want) {
				t.Errorf("status %d and %q, want 1 and %q", status, got.String(), tt.want)
			}
		})
	}
}
