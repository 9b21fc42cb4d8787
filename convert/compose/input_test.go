package compose_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/proto/pod"
)

type files = map[string]string

// loadProject writes files and loads them. The first result is either the first service's variables or the error.
// The second result is the warnings. o.Dir is relative to the files.
func loadProject(t *testing.T, project files, o compose.Options) (env string, warnings []string) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range project {
		must(0, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must(0, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	o.Name, o.Dir = "s", filepath.Join(dir, o.Dir)
	s, err := compose.Load(t.Context(), o)
	if err != nil {
		return "error: " + strings.ReplaceAll(err.Error(), dir+"/", ""), nil
	}
	for _, w := range s.Warnings {
		warnings = append(warnings, strings.ReplaceAll(w, dir+"/", ""))
	}
	return strings.Join(pod.Main(s.Objects.GetServices()[0].GetSpec().GetTask()).GetEnv(), " "), warnings
}

func withEnvironment(entries string) string {
	return "services:\n  app:\n    image: app\n    environment: {" + entries + "}\n"
}

func TestFileSelection(t *testing.T) {
	const both = "COMPOSE_FILE=compose.yaml:prod.yaml"
	tests := map[string]struct {
		more          files
		options       compose.Options
		want, warning string // prefixes
	}{
		"the default":                {want: "A=1 M=dev"},
		"COMPOSE_FILE in .env":       {more: files{".env": both}, want: "A=1 M=prod"},
		"COMPOSE_FILE exported":      {more: files{".env": both}, options: compose.Options{Environ: []string{"COMPOSE_FILE=prod.yaml"}}, want: "M=prod"},
		"COMPOSE_FILE in --env-file": {more: files{"x.env": both}, options: compose.Options{EnvFiles: []string{"x.env"}}, want: "A=1 M=prod"},
		"the flag wins":              {more: files{".env": both}, options: compose.Options{Files: []string{"compose.yaml"}}, want: "A=1 M=dev"},
		"COMPOSE_PATH_SEPARATOR":     {more: files{".env": "COMPOSE_PATH_SEPARATOR=;\nCOMPOSE_FILE=compose.yaml;prod.yaml"}, want: "A=1 M=prod"},
		"a missing file":             {more: files{".env": "COMPOSE_FILE=compose.yaml:no.yaml"}, want: "error: compose file (from COMPOSE_FILE): open no.yaml"},
		"an empty list":              {more: files{".env": "COMPOSE_FILE="}, want: "error: COMPOSE_FILE"},
		"COMPOSE_FILE skips the override file": {
			more: files{".env": "COMPOSE_FILE=compose.yaml", "compose.override.yaml": withEnvironment("M: override")}, want: "A=1 M=dev",
		},
		"both .env files": {
			more: files{".env": "COMPOSE_FILE=sub/x.yaml\nA=outer", "sub/.env": "A=inner\nB=inner", "sub/x.yaml": withEnvironment("A: $A, B: $B")},
			want: "A=outer B=inner",
		},
		"COMPOSE_ENV_FILES": {
			more:    files{".env": "COMPOSE_FILE=no.yaml", "a.env": "X=compose.yaml", "b.env": "COMPOSE_FILE=${X}:prod.yaml"},
			options: compose.Options{Environ: []string{"COMPOSE_ENV_FILES=a.env,b.env"}}, want: "A=1 M=prod",
		},
		"COMPOSE_DISABLE_ENV_FILE":         {more: files{".env": both}, options: compose.Options{Environ: []string{"COMPOSE_DISABLE_ENV_FILE=true"}}, want: "A=1 M=dev"},
		"invalid COMPOSE_DISABLE_ENV_FILE": {options: compose.Options{Environ: []string{"COMPOSE_DISABLE_ENV_FILE=yes"}}, want: "error: COMPOSE_DISABLE_ENV_FILE"},
		"legacy override file name": {
			more: files{"docker-compose.override.yml": withEnvironment("M: override")}, want: "A=1 M=override",
		},
		"two overrides": {
			more: files{"compose.override.yml": withEnvironment("M: first"), "compose.override.yaml": withEnvironment("M: second")},
			want: "A=1 M=first", warning: "compose.override.yaml: ignored",
		},
		"two compose files": {more: files{"docker-compose.yml": withEnvironment("M: old")}, want: "A=1 M=dev", warning: "docker-compose.yml: ignored"},
		"a parent directory": {
			more: files{"src/main.go": ""}, options: compose.Options{Dir: "src"}, want: "A=1 M=dev", warning: "compose.yaml: used",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			project := files{"compose.yaml": withEnvironment("A: 1, M: dev"), "prod.yaml": withEnvironment("M: prod")}
			maps.Copy(project, tt.more)
			got, warnings := loadProject(t, project, tt.options)
			if !strings.HasPrefix(got, tt.want) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
			if all := strings.Join(warnings, "\n"); !strings.HasPrefix(all, tt.warning) || tt.warning == "" && all != "" {
				t.Errorf("warnings = %q, want %q", warnings, tt.warning)
			}
		})
	}
}

func TestEnvFileWarnsOfLostText(t *testing.T) {
	const content = "\ufeff# a comment with $hunter and a quote's\r\n" +
		"PW=pa$hunter1\r\n" + // 2
		"MULTI='one\nX=$hunter\nthree'\n" +
		"\n" +
		"export HASH=$2y$10$hunter2\n" + // 7
		"URL=\"x\\\"\n${MISSING}\"\n" + // 8
		"CUT=pa #hunter3\n" + // 10
		"TAIL='pa'hunter4\n" + // 11
		"FINE=${PW}$SET${NONE:-x}$$hunter # a comment with $hunter\n" +
		"ALSO=\"\\$hunter #hunter\" #comment\n" +
		"SET"
	for file, project := range map[string]files{
		"app.env":  {"compose.yaml": "services: {app: {image: app, env_file: app.env}}"},
		"labels":   {"compose.yaml": "services: {app: {image: app, label_file: labels}}"},
		".env":     {"compose.yaml": withEnvironment("A: $PW")},
		"sub/.env": {"compose.yaml": "include: [sub/x.yaml]", "sub/x.yaml": withEnvironment("A: $PW")},
		"inc.env":  {"compose.yaml": "include: [{path: sub/x.yaml, env_file: inc.env}]", "sub/x.yaml": withEnvironment("A: $PW")},
	} {
		t.Run(file, func(t *testing.T) {
			project[file] = content
			env, warnings := loadProject(t, project, compose.Options{Environ: []string{"SET=1"}})
			var got []string
			for _, w := range warnings {
				place, _, _ := strings.Cut(w, " ")
				got = append(got, strings.TrimPrefix(place, file))
				if strings.Contains(w, "hunter") || !strings.Contains(w, "single quotes") || strings.Contains(w, "format: raw") != (file == "app.env") {
					t.Errorf("warning %q shows a value or has the wrong remedy", w)
				}
			}
			if want := []string{":2:", ":7:", ":8:", ":10:", ":11:"}; !slices.Equal(got, want) || !strings.Contains(warnings[2], "MISSING") {
				t.Errorf("warnings = %q, want them at %q; result: %s", warnings, want, env)
			}
		})
	}
}

func TestEnvFileForms(t *testing.T) {
	const utf16 = "\xff\xfeA\x00=\x00\xe9\x00\r\x00\n\x00"
	for _, tt := range []struct{ format, content, want string }{
		{"", "A=1\nSET", "A=1 SET=1"},
		{"", utf16, "A=é"},
		{"raw", utf16, "A=é"},
		{"raw", "A=pa$word #1\n", "A=pa$word #1"},
		{"", "A=1\nB=hunter\xe9\n", "error: compose.yaml:1: services.app.env_file: app.env:2: must be text in UTF-8"},
		{"raw", "A=1\nB=hunter\xe9\n", "error: compose.yaml:1: services.app.env_file: app.env:2: must be text in UTF-8"},
		{"raw", "A=1\nB =hunter\n", "error: compose.yaml:1: services.app.env_file: app.env:2: must be lines of NAME=VALUE"},
		{"", "A=1\rB=hunter\r", "A=1 B=hunter"},
	} {
		entry := "app.env"
		if tt.format != "" {
			entry = "[{path: app.env, format: raw}]"
		}
		project := files{"compose.yaml": "services: {app: {image: app, env_file: " + entry + "}}", "app.env": tt.content}
		got, warnings := loadProject(t, project, compose.Options{Environ: []string{"SET=1"}})
		if !strings.HasPrefix(got, tt.want) || strings.Contains(got[min(len(got), len(tt.want)):], "hunter") || len(warnings) > 0 {
			t.Errorf("%q as %q: got %q with warnings %q, want %q", tt.content, tt.format, got, warnings, tt.want)
		}
	}
}
