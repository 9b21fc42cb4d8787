package compose_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"gopkg.in/yaml.v3"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/internal/goldentest"
)

// TestLoad unpacks each archive in testdata/load and loads it with each set of options listed in
// its comment. After a successful load, the output of Config must load with the same result.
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

func BenchmarkLoad(b *testing.B) {
	for b.Loop() {
		must(compose.Load(b.Context(), compose.Options{Name: "s", Files: []string{"testdata/projects/voting.yaml"}}))
	}
}
