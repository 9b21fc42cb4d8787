package compose_test

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/proto/pod"
)

// hostDir returns a directory with valid files of each kind, and makes it the working directory and the home directory.
func hostDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range map[string]string{
		".env": "FROM_FILE=leaked\n", "app.env": "KEY=leaked\n", "profile.json": `{"defaultAction": "leaked"}`,
		"compose.yaml": "services: {base: {image: leaked}}\n", "broken.yaml": "leaked: \xff",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
	t.Setenv("HOME", dir)
	t.Setenv("FROM_HOST", "leaked")
	return dir
}

func loadIsolated(t *testing.T, text string, environ ...string) (*compose.Stack, error) {
	t.Helper()
	return compose.Load(t.Context(), compose.Options{Name: "s", Isolated: true, Stdin: strings.NewReader(text), Environ: environ})
}

func TestIsolatedRejectsLocalFiles(t *testing.T) {
	dir := hostDir(t)
	const web, reason = "services:\n  web:\n    image: nginx\n", ": a pasted compose file cannot refer to local files"
	for text, want := range map[string]string{
		web + "    env_file: app.env":                                            `:4: services.web.env_file\S*` + reason,
		web + "    env_file: [{path: DIR/app.env, format: raw}]":                 `:4: services.web.env_file\S*` + reason,
		web + "    label_file: DIR/app.env":                                      `:4: services.web.label_file\S*` + reason,
		web + "    pre_start: [{command: x, env_file: app.env}]":                 `:4: services.web.pre_start`,
		web + "    security_opt: ['seccomp=DIR/profile.json']":                   `:4: services.web.security_opt\S*` + reason,
		web + "    security_opt: ['seccomp:profile.json']":                       `:4: services.web.security_opt\S*` + reason,
		web + "    volumes: ['./app.env:/a:ro']":                                 `:4: services.web.volumes\S*` + reason,
		web + "    volumes: ['~/app.env:/a']":                                    `:4: services.web.volumes\S*` + reason,
		web + "    extends: {file: DIR/compose.yaml, service: base}":             `:4: services.web.extends.file` + reason,
		"jobs:\n  j: {extends: {file: DIR/compose.yaml, service: base}}":         `:2: jobs.j.extends.file` + reason,
		web + "    extends: {file: broken.yaml, service: base}":                  `:4: services.web.extends.file` + reason,
		web + "    x-f: &f compose.yaml\n    extends: {file: *f, service: base}": reason,
		web + "secrets: {a: {file: DIR/app.env}}":                                `:4: secrets.a.file` + reason,
		web + "configs: {a: {file: ., x-muster: {tree: true}}}":                  `:4: configs.a.file` + reason,
		web + "volumes: {a: {driver_opts: {o: bind, device: ./x}}}":              `:4: volumes.a.driver_opts.device` + reason,
		web + "include: [DIR/compose.yaml]":                                      `:4: include` + reason,
		web + "include: [{path: broken.yaml, env_file: app.env}]":                `:4: include` + reason,
		web + "---\ninclude: [compose.yaml]":                                     `:5: include` + reason,
		web + "x-key: &key include\n*key : [compose.yaml]":                       `include` + reason,
		web + "secrets: {a: {environment: FROM_HOST}}":                           `:4: .*FROM_HOST has no value`,
		web + "    user: ${FROM_FILE:?}":                                         `:4: .*FROM_FILE`,
		"services:\n  web:\n    build: .":                                        `:3: services.web.build` + reason,
		"":                                                                       "is empty",
		"\ufeff":                                                                 "is empty",
	} {
		_, err := loadIsolated(t, strings.ReplaceAll(text, "DIR", dir))
		if !errdefs.IsInvalidArgument(err) || !regexp.MustCompile(want).MatchString(err.Error()) || strings.Contains(err.Error(), "leaked") ||
			strings.Contains(err.Error(), "UTF-8") {
			t.Errorf("%s\ngot %v, want %s", text, err, want)
		}
	}
}

func TestIsolatedUsesOnlyItsOwnInput(t *testing.T) {
	hostDir(t)
	text := "\ufeff" + strings.ReplaceAll(`services:
  base: {image: "nginx:${TAG}", build: .}
  web:
    extends: base
    env_file: [{path: app.env, required: false}]
    environment: [FROM_HOST, "A=${FROM_HOST}${FROM_FILE}${HOME}"]
    volumes: ["/srv:/srv"]
`, "\n", "\r\n")
	s, err := loadIsolated(t, text, "TAG=2", "COMPOSE_ENV_FILES=.env", "COMPOSE_FILE=compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	web := pod.Main(s.Objects.GetServices()[1].GetSpec().GetTask())
	if web.GetImage() != "nginx:2" || !slices.Equal(web.GetEnv(), []string{"A="}) || web.GetMounts()[0].GetBind().GetSource() != "/srv" {
		t.Errorf("got %v", web)
	}
	for _, want := range []string{"compose.yaml:2: services.base.build: ignored", "compose.yaml:5: services.web.env_file", "FROM_HOST is not set"} {
		if !strings.Contains(strings.Join(s.Warnings, "\n"), want) {
			t.Errorf("no warning %q in %q", want, s.Warnings)
		}
	}
}

func TestIsolatedErrorsDoNotDependOnLocalFiles(t *testing.T) {
	if err := os.WriteFile(filepath.Join(hostDir(t), "compose.yaml"), []byte("a: 1\rb: 2\r"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := loadIsolated(t, "a: \x01"); err == nil || !strings.Contains(err.Error(), "control characters") {
		t.Errorf("got %v", err)
	}
}

// numbered repeats a format n times. In repetition i, counted from 1, it replaces "#" with i and "@" with i-1.
func numbered(n int, format string) string {
	var text strings.Builder
	for i := range n {
		text.WriteString(strings.NewReplacer("#", strconv.Itoa(i+1), "@", strconv.Itoa(i)).Replace(format))
	}
	return text.String()
}

func TestIsolatedLimitsCopies(t *testing.T) {
	const tooLarge = "expand to more than 8 MiB"
	large := strings.Repeat("x", 100<<10)
	base := "services:\n  s0: {image: a, command: " + large
	for name, tt := range map[string]struct{ text, want string }{
		"extends":             {base + "}\n" + numbered(100, "  s#: {extends: s0}\n"), tooLarge},
		"chain":               {base + "}\n" + numbered(100, "  s#: {extends: {service: s@}}\n"), tooLarge},
		"merged extends":      {"x-k: &k extends\nx-e: &e {*k : '${B:-s0}'}\n" + base + "}\n" + numbered(100, "  s#: {<<: *e}\n"), tooLarge},
		"inherited ports":     {"services:\n  s0: {image: a, ports: [1-9000]}\n  s1: {extends: s0}", tooLarge},
		"pre_start":           {base + ", pre_start: [" + numbered(100, "{command: c#},") + "]}", tooLarge},
		"mounts":              {"volumes: {v: {labels: {a: " + large + "}}}\nservices: {s: {image: a, volumes: [" + numbered(100, "'v:/#',") + "]}}", tooLarge},
		"names of variables":  {"configs:\n" + numbered(100, "  c#: {environment: A}\n"), tooLarge},
		"many variables":      {"x-a: '" + numbered(2000, "${V#:-a}") + "'", tooLarge},
		"many keys":           {"x-a: {" + numbered(20000, "k#,") + "}", tooLarge},
		"many resets":         {"x-a: {" + numbered(300, "k#: !reset a,") + "}", tooLarge},
		"documents":           {numbered(9, "---\nx-#: 1\n"), "more than 8 YAML documents"},
		"binary":              {"services: {s: {image: a, ports: [!!binary MS05]}}", "cannot have !!binary"},
		"cycle":               {"services: {a: {extends: b}, b: {extends: a}}", "Circular"},
		"another YAML parser": {"%YAML 1.2\n---\n" + base + "}\n" + numbered(100, "  s#: {extends: s0}\n"), "incompatible YAML document"},
	} {
		if _, err := loadIsolated(t, tt.text, "A="+large); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %.200v, want %s", name, err, tt.want)
		}
	}
	if _, err := loadIsolated(t, "services:\n  s0: {image: a, environment: ["+numbered(50, "V#=1,")+"]}\n"+numbered(200, "  s#: {extends: s0}\n")); err != nil {
		t.Errorf("an ordinary use of extends: %v", err)
	}
}

func TestIsolatedLimitsTime(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	text := "services: {s: {image: a, cap_add: [" + numbered(5000, "x#,") + "]}}"
	_, err := compose.Load(ctx, compose.Options{Name: "s", Isolated: true, Stdin: strings.NewReader(text)})
	if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), "takes too long") {
		t.Errorf("got %.200v", err)
	}
}

func TestIsolatedLimitsExpansion(t *testing.T) {
	large := strings.Repeat("x", 100<<10)
	for _, list := range []string{strings.Repeat("*a,", 100), strings.Repeat("$A,", 100), `{ports: ["${B:-1-65535}/udp"]}`} {
		_, err := loadIsolated(t, "x-a: &a "+large+"\nx-b: ["+list+"]", "A="+large)
		if err == nil || !strings.Contains(err.Error(), "expand to more than 8 MiB") {
			t.Errorf("%.9s: got %v", list, err)
		}
	}
}

func TestSyntaxErrorsNameTheirLine(t *testing.T) {
	const web = "services:\n  web:\n    image: nginx\n"
	for text, line := range map[string]int{
		web + "   ports: []\n  db: {}\n":           4,
		web + "\n# comment\n db: {}":               6,
		web + "    - item\n":                       4,
		web + "    dns:\n      - a\n      b: c\n":  6,
		web + "    user: \"a\"b\n    init: true\n": 4,
		web + "---\n" + web + "   init: true\n":    8,
	} {
		_, pasted := loadIsolated(t, text)
		_, piped := compose.Load(t.Context(), compose.Options{Name: "s", Files: []string{"-"}, Stdin: strings.NewReader(text)})
		for _, err := range []error{pasted, piped} {
			if want := ":" + strconv.Itoa(line) + ": invalid YAML"; err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v, want %s", text, err, want)
			}
		}
	}
}
