package compose_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/internal/goldentest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// TestLoad unpacks each archive in testdata/load and loads it with each set of options listed in the archive's
// comment. After a successful load, the output of Config must load with the same result.
func TestLoad(t *testing.T) {
	for _, path := range must(filepath.Glob("testdata/load/*.txtar")) {
		name := strings.TrimSuffix(filepath.Base(path), ".txtar")
		t.Run(name, func(t *testing.T) {
			archive, dir := must(txtar.ParseFile(path)), t.TempDir()
			must(0, txtar.Write(archive, dir))
			var got strings.Builder
			for line := range strings.Lines(string(archive.Comment)) {
				o := compose.Options{Name: "s", Dir: dir}
				must(0, yaml.Unmarshal([]byte(line), &o))
				got.WriteString("# " + line)
				s, err := compose.Load(t.Context(), o)
				if err != nil {
					got.WriteString(err.Error() + "\n\n")
					continue
				}
				got.WriteString(describe(s) + "\n")
				merged := config(t, o)
				o.Files, o.Stdin, o.Profiles = []string{"-"}, strings.NewReader(merged), nil
				same(t, "objects of\n"+merged, s.Objects, mustLoad(t, o).Objects)
			}
			goldentest.Compare(t, "load/"+name+".golden", strings.ReplaceAll(got.String(), dir, "/DIR"))
		})
	}
}

func config(t *testing.T, o compose.Options) string {
	t.Helper()
	merged, _, err := compose.Config(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return string(merged)
}

func TestConfig(t *testing.T) {
	var got []string
	for _, skip := range []bool{false, true} {
		o := fromText("", `
services:
  app:
    image: app:${TAG:-1}
    command: echo $$HOME
    ports: ["${PORT:-80}:80"]
    volumes: ["./conf:/conf:ro", "${DATA:-/srv}:/data", "${LOGS}/app:/logs"]
    deploy: {replicas: "${N:-2}"}
secrets: {token: {environment: TOKEN}}`)
		o.Name, o.SkipInterpolation = "", skip
		got = append(got, config(t, o))
	}
	goldentest.Compare(t, "config.golden", strings.Join(got, "---\n"))
}

// TestConfigValidates checks that Config reports the errors of Load, except those about other files.
func TestConfigValidates(t *testing.T) {
	for text, want := range map[string]string{
		`services: {a: {image: a, volumes: ["data:/x"]}}`:                              `"data" is not declared`,
		`services: {a: {image: a, networks: [lan]}}`:                                   `"lan" is not declared`,
		`services: {a: {image: a, deploy: {resources: {limits: {memory: 128x}}}}}`:     `services.a.deploy.resources.limits.memory: "128x"`,
		`services: {a: {image: a, deploy: {resources: {limits: {cpus: "0,5"}}}}}`:      `services.a.deploy.resources.limits.cpus: "0,5"`,
		`services: {a: {image: a, depends_on: [a]}}`:                                   "would wait for each other",
		`services: {a: {image: a, working_dir: srv}}`:                                  "use an absolute path",
		`services: {a: {image: a, ports: ["80:80"]}, b: {image: b, ports: ["80:81"]}}`: "port 80/tcp is also published at stdin:1",
		`services: {a: {image: a, profiles: [debug]}}`:                                 "",
		`services: {a: {image: a, labels: [com.docker.stack.namespace=shop]}}`:         "",
		`{services: {a: {image: a, env_file: gone, label_file: gone, volumes: ["./gone:/data:rw"], security_opt: [seccomp=gone], secrets: [f, e]}},
		  secrets: {f: {file: gone}, e: {environment: UNSET}}}`: "",
	} {
		o := fromText(t.TempDir(), strings.ReplaceAll(text, "\t", " "))
		o.Name = ""
		if _, _, err := compose.Config(t.Context(), o); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestWithKeys(t *testing.T) {
	for message, want := range map[string]string{
		"set --metric or --metric-server":              "set x-muster.autoscale.metric.query or x-muster.autoscale.metric.server",
		`query "a --max \" --min": use --max`:          `query "a --max \" --min": use x-muster.autoscale.max`,
		"service a--max: use --on-drift keep":          "service a--max: use --on-drift keep",
		"remove it from --cap-add, or":                 "remove it from cap_add, or",
		"keep it with --keep-image-volumes or a mount": "keep it with a named volume or a mount",
	} {
		if got := compose.WithKeys(message); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWarnings(t *testing.T) {
	const prose, older = "volume /data/--update-order is shared: use ", "use --rollback-order stop-first"
	described := &controlpb.Warning{
		Subject: &clusterpb.ObjectRef{Kind: clusterpb.ObjectRef_KIND_SERVICE, Name: "s_db"}, Field: "update.order", Text: prose + "--update-order",
		Parts: []*controlpb.WarningPart{{Text: prose}, {Text: "--update-order", Field: "update.order"}},
	}
	o := fromText(t.TempDir(), "services:\n  db:\n    image: db\n    deploy:\n      update_config: {order: start-first}\n")
	o.Name = "s"
	got := compose.Warnings([]string{described.GetText(), older}, []*controlpb.Warning{described}, must(compose.Load(t.Context(), o)))
	if !strings.HasPrefix(got[0], prose+"deploy.update_config.order (") || !strings.HasSuffix(got[0], ":5: services.db.deploy.update_config.order)") {
		t.Errorf("got %q, want the user's path unchanged, and the key with its position", got[0])
	}
	if want := "use deploy.rollback_config.order stop-first"; got[1] != want {
		t.Errorf("a warning without details is %q, want %q", got[1], want)
	}
}

func BenchmarkLoad(b *testing.B) {
	for b.Loop() {
		must(compose.Load(b.Context(), compose.Options{Name: "s", Files: []string{"testdata/projects/voting.yaml"}}))
	}
}

func TestQuotedTmpfsModeIsOctal(t *testing.T) {
	for _, mode := range []string{"700", "0700", "0o700"} {
		s := mustLoad(t, fromText(t.TempDir(), "services: {a: {image: a, volumes: [{type: tmpfs, target: /a, tmpfs: {mode: '"+mode+"'}}]}}"))
		mount := s.Objects.GetServices()[0].GetSpec().GetTask().GetContainers()[0].GetMounts()[0]
		if got := mount.GetTmpfs().GetMode(); got != 0o700 {
			t.Errorf("%s is read as %#o", mode, got)
		}
	}
}

func TestJobExtendsAJob(t *testing.T) {
	s := mustLoad(t, fromText(t.TempDir(), "jobs: {a: {image: tool, triggers: {manual: true}}, b: {extends: a}}"))
	if got := s.Objects.GetServices()[1].GetSpec().GetTask().GetContainers()[0].GetImage(); got != "tool" {
		t.Errorf("the second job has the image %q", got)
	}
}

func TestTildeNameOfAnIncludedFileIsInTheHomeDirectory(t *testing.T) {
	home, dir := t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	included := filepath.Join(t.TempDir(), "x.yaml")
	must(0, os.WriteFile(included, []byte("services: {a: {image: a, volumes: ['~data:/a', {type: bind, source: ~data, target: /b}]}}"), 0o644))
	s := mustLoad(t, fromText(dir, "include: ["+included+"]"))
	for _, m := range s.Objects.GetServices()[0].GetSpec().GetTask().GetContainers()[0].GetMounts() {
		if got := m.GetBind().GetSource(); got != filepath.Join(home, "data") {
			t.Errorf("the source of %s is %q", m.GetTarget(), got)
		}
	}
}

func TestTildeNameOfAnotherFilesInputsIsInTheHomeDirectory(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	must(0, os.WriteFile(filepath.Join(home, "input"), []byte("A=1"), 0o600))
	const other = "{services: {a: {image: a, env_file: ~input, secrets: [s], configs: [c]}}, secrets: {s: {file: ~input}}, configs: {c: {file: ~input}}}"
	for _, main := range []string{
		"include: [sub/other.yaml]",
		"{services: {a: {extends: {file: sub/other.yaml, service: a}}}, secrets: {s: {file: ~input}}, configs: {c: {file: ~input}}}",
	} {
		if got, _ := loadProject(t, files{"compose.yaml": main, "sub/other.yaml": other}, compose.Options{}); got != "A=1" {
			t.Errorf("%s: got %q", main, got)
		}
	}
}

func TestErrorInAnExtendedJobNamesItsLine(t *testing.T) {
	project := files{
		"compose.yaml": "jobs:\n  b: {extends: {file: base.yaml, service: a}}\n",
		"base.yaml":    "jobs:\n  a:\n    image: tool\n    triggers: {manual: true}\n    stop_signal: NONE\n",
	}
	if got, _ := loadProject(t, project, compose.Options{}); !strings.HasPrefix(got, "error: base.yaml:5: ") {
		t.Errorf("got %q", got)
	}
}
