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

	"go.yaml.in/yaml/v3"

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

// groupedTable is a Markdown table with one row per key, in the order of first use.
type groupedTable struct {
	keys     []string
	patterns map[string][]string
}

func (g *groupedTable) add(key, pattern string) {
	if g.patterns == nil {
		g.patterns = make(map[string][]string)
	}
	if g.patterns[key] == nil {
		g.keys = append(g.keys, key)
	}
	g.patterns[key] = append(g.patterns[key], "`"+pattern+"`")
}

func (g *groupedTable) rows() string {
	var text strings.Builder
	for _, key := range g.keys {
		fmt.Fprintf(&text, "| %s | %s |\n", key, strings.Join(g.patterns[key], ", "))
	}
	return text.String()
}

// Each Docker operation is served or rejected with a reason, as documented in
// docs/reference/engine-api.md.
func TestEveryOperationHasARoute(t *testing.T) {
	routes := make(map[string]rest.Route)
	for _, r := range Routes(nil) {
		if _, twice := routes[r.Pattern]; twice || (r.Handle == nil) == (r.Refusal == "") {
			t.Errorf("%s must have one route, with either a handler or a rejection message", r.Pattern)
		}
		routes[r.Pattern] = r
	}
	var rejected groupedTable
	for _, pattern := range operations(t) {
		switch r, ok := routes[pattern]; {
		case !ok:
			t.Errorf("%s has no route: serve it, or reject it with rest.Refuse", pattern)
		case r.Handle == nil:
			rejected.add(r.Refusal, pattern)
		}
		delete(routes, pattern)
	}
	for _, pattern := range []string{"POST /build/cancel", "POST /grpc"} { // Docker serves these without documenting them
		if routes[pattern].Handle == nil {
			t.Errorf("%s is not served", pattern)
		}
		delete(routes, pattern)
	}
	for pattern := range routes {
		t.Errorf("%s is not in swagger.yaml", pattern)
	}
	const page, head = "../../docs/reference/engine-api.md", "| reason | operations that return 501 |\n|---|---|\n"
	prose, _, _ := strings.Cut(read(t, page), head)
	goldentest.Compare(t, "../"+page, prose+head+rejected.rows())
}

// submatches returns the matches of a regular expression in the files that match a glob pattern.
func submatches(t *testing.T, glob, expression string) (all [][]string) {
	t.Helper()
	files, err := filepath.Glob(glob)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		all = append(all, regexp.MustCompile(expression).FindAllStringSubmatch(read(t, file), -1)...)
	}
	return all
}

// The in-process cluster cannot run standalone containers, bridges or builds. For an operation that needs those, a
// real-node scenario replaces the golden exchange (a recorded request and response). The scenario's comment lists the
// operations that the scenario calls, in lines such as
//
//	// Engine API: POST /containers/create, DELETE /containers/{id}
func TestEveryServedOperationHasAGoldenExchange(t *testing.T) {
	routes, tested := Routes(nil), make(map[string]bool)
	for _, m := range submatches(t, "../../integration/scripts/testdata/*.golden", `(?ms)^> (\w+) ([^? ]+).*?^< (\d+)$`) {
		if r, _, err := rest.Find(routes, m[1], m[2]); err == nil && m[3] < "400" {
			tested[r.Pattern] = true
		}
	}
	for _, m := range submatches(t, "../../integration/*/*/*_test.go", `(?m)^\s*// Engine API: ([A-Z]+ /.+)$`) {
		for pattern := range strings.SplitSeq(m[1], ", ") {
			tested[pattern] = true
		}
	}
	for _, r := range routes {
		if r.Handle == nil {
			continue
		}
		if !tested[r.Pattern] {
			t.Errorf("%s: record a successful call in integration/scripts, or list it in a test on real nodes", r.Pattern)
		}
		delete(tested, r.Pattern)
	}
	for pattern := range tested {
		t.Errorf("%s is listed in a scenario, but is not served", pattern)
	}
}
