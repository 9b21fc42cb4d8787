package docker

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/muster/muster/gateway/docker/rest"
	"github.com/muster/muster/internal/goldentest"
)

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// operations returns the patterns of all operations in the swagger.yaml of Docker's module,
// ordered by path.
func operations(t *testing.T) (patterns []string) {
	t.Helper()
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/moby/moby/api").Output()
	if err != nil {
		t.Fatal(err)
	}
	var swagger struct {
		Paths map[string]map[string]yaml.Node
	}
	if err := yaml.Unmarshal([]byte(read(t, strings.TrimSpace(string(dir))+"/swagger.yaml")), &swagger); err != nil {
		t.Fatal(err)
	}
	for _, path := range slices.Sorted(maps.Keys(swagger.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(swagger.Paths[path])) {
			patterns = append(patterns, strings.ToUpper(method)+" "+path)
		}
	}
	return patterns
}

// Each Docker operation is served or rejected with a reason, as documented in docs/docker.md.
func TestEveryOperationHasARoute(t *testing.T) {
	routes := make(map[string]rest.Route)
	for _, r := range Routes(nil) {
		if _, twice := routes[r.Pattern]; twice || (r.Handle == nil) == (r.Refusal == "") {
			t.Errorf("%s must have one route, with either a handler or a refusal", r.Pattern)
		}
		routes[r.Pattern] = r
	}
	const head = "| operation | answer |\n|---|---|\n"
	var table strings.Builder
	for _, pattern := range operations(t) {
		switch r, ok := routes[pattern]; {
		case !ok:
			t.Errorf("%s has no route: serve it, or say why not by rest.Refuse", pattern)
		case r.Handle != nil:
			fmt.Fprintf(&table, "| `%s` | served |\n", pattern)
		default:
			fmt.Fprintf(&table, "| `%s` | 501: %s |\n", pattern, r.Refusal)
		}
		delete(routes, pattern)
	}
	for pattern := range routes {
		t.Errorf("%s is not in swagger.yaml", pattern)
	}
	const page = "../../docs/docker.md"
	prose, _, _ := strings.Cut(read(t, page), head)
	goldentest.Compare(t, "../"+page, prose+head+table.String())
}

func TestEveryServedOperationHasAGoldenExchange(t *testing.T) {
	files, err := filepath.Glob("../../integration/scripts/testdata/*.golden")
	if err != nil {
		t.Fatal(err)
	}
	exchange := regexp.MustCompile(`(?ms)^> (\w+) ([^? ]+).*?^< (\d+)$`)
	routes, succeeded := Routes(nil), make(map[string]bool)
	for _, file := range files {
		for _, m := range exchange.FindAllStringSubmatch(read(t, file), -1) {
			if r, _, err := rest.Find(routes, m[1], m[2]); err == nil && m[3] < "400" {
				succeeded[r.Pattern] = true
			}
		}
	}
	for _, r := range routes {
		if r.Handle != nil && !succeeded[r.Pattern] {
			t.Errorf("%s: record a call that succeeds in a story of integration/scripts", r.Pattern)
		}
	}
}
