package rules

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/muster/muster/internal/goldentest"
)

// TestMetricsPage checks that the page lists every metric with its labels and help text. It reads the source, because a
// scrape omits the families that currently have no series.
func TestMetricsPage(t *testing.T) {
	isMetricsLibrary := func(path string) bool { return within(path, "internal/metric github.com/prometheus/client_golang") }
	items := make(map[string][]string)
	for _, pkg := range load(t) {
		for _, file := range pkg.Written(false) {
			if !slices.ContainsFunc(file.Imports, isMetricsLibrary) {
				continue
			}
			for _, args := range metricDeclarations(t, file.Path) {
				name, help, labels := args[0], args[1], args[2:]
				section := metricSection(pkg.Dir, name)
				if len(labels) > 0 {
					name += "{" + strings.Join(labels, ",") + "}"
				}
				items[section] = append(items[section], fmt.Sprintf("- `%s`: %s\n", name, help))
			}
		}
	}
	var page strings.Builder
	for _, section := range []string{"Task", "Node", "Manager", "Cluster"} {
		slices.Sort(items[section])
		fmt.Fprintf(&page, "\n## %s metrics\n\n%s", section, strings.Join(items[section], ""))
	}
	goldentest.ComparePage(t, root+"/docs/reference/metrics.md", page.String())
}

func metricSection(dir, name string) string {
	switch {
	case strings.HasPrefix(name, "muster_task_"):
		return "Task"
	case !within(dir, "manager"):
		return "Node"
	case strings.HasPrefix(name, "muster_raft_") && name != "muster_raft_member_reachable":
		return "Manager"
	}
	return "Cluster"
}

// metricDeclarations returns the literal arguments of each call in a file that has a metric's name and its help text.
// A name in any other place fails the test, because the page would omit it.
func metricDeclarations(t *testing.T, path string) (all [][]string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, path), nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if name := stringLiteral(n); strings.HasPrefix(name, "muster_") {
			t.Errorf("%s: pass the name and the help text of %s as literals in one call", path, name)
		}
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		var args []string
		for _, arg := range call.Args {
			if s := stringLiteral(arg); s != "" {
				args = append(args, s)
			}
		}
		isDeclaration := len(args) >= 2 && strings.HasPrefix(args[0], "muster_")
		if isDeclaration {
			all = append(all, args)
		}
		return !isDeclaration
	})
	return all
}

// stringLiteral returns the value of a string literal, or "" for any other node.
func stringLiteral(n ast.Node) (s string) {
	if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
		s, _ = strconv.Unquote(literal.Value)
	}
	return s
}
