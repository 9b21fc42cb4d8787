package templateoutput

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/proto/template"
)

func values() template.Values {
	return template.Values{
		Service: template.Service{ID: "SID", Name: "db", Labels: map[string]string{"a": "x", "b.c": "a", "HOST": "y"}},
		Node:    template.Node{Hostname: "HOST"},
		Task:    template.Task{Slot: "7"},
	}
}

func all(text string) ([]string, bool) {
	service := values().Service
	return All(text, service.Name, service.Labels)
}

func TestAll(t *testing.T) {
	for text, want := range map[string]string{
		`{{define ""}}data{{end}}`:                "data",
		"data":                                    "data",
		"{{.Service.Name}}-{{.Task.Slot}}":        "db-?",
		"a {{- .Service.Labels.a -}} b":           "axb",
		`{{index .Service.Labels "b.c"}}`:         "a",
		`{{"a" | index .Service.Labels}}`:         "x",
		`{{index .Service.Labels .Node.ID}}`:      " a x y",
		`{{index "text" 1}}`:                      " ?",
		`{{0x10}}{{1.5}}{{'a'}}{{true}}`:          "161.597true",
		`{{or .Task.IP "none"}}`:                  "? none",
		`{{.Task.Slot | join "." "a" "b"}}`:       "a.b.?",
		`v{{if .Task.IP}}1{{end}}`:                "v v1",
		`{{if 1}}a{{else if 0}}b{{else}}c{{end}}`: "a b c",
	} {
		outputs, isComplete := all(text)
		slices.Sort(outputs)
		if got := strings.ReplaceAll(strings.Join(outputs, " "), Unknown, "?"); got != want || !isComplete {
			t.Errorf("All(%q) = %q, %t, want %q", text, got, isComplete, want)
		}
	}
}

func TestAllIsIncomplete(t *testing.T) {
	for _, text := range []string{
		"{{", `{{printf "%s" "a"}}`, "{{range 3}}a{{end}}", "{{.}}", strings.Repeat("{{if .Task.IP}}a{{end}}", 64),
		`{{index .Service.Labels (index .Service.Labels (join "" "long"` + strings.Repeat(` (or "" "")`, 8) + `))}}`,
	} {
		if _, isComplete := All(text, "db", map[string]string{"long": strings.Repeat("a", 128<<10)}); isComplete {
			t.Errorf("All(%.40q) is complete", text)
		}
	}
}

// expectListed checks that a template's real output is among the listed ones. It returns false if there was nothing to check.
func expectListed(t *testing.T, text string) bool {
	t.Helper()
	outputs, isComplete := all(text)
	expanded, err := template.New(values()).Expand(text)
	if err != nil || !isComplete {
		return false
	}
	// An unknown value cannot be a label or a literal, so it has only the characters of the other fields and of functions.
	const unknown = `(SID|HOST|\x00|[0-9]*|true|false|map\[.*\])`
	matches := func(output string) bool {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.ToValidUTF8(output, "?")), Unknown, unknown)
		matched, err := regexp.MatchString(`(?s)^`+pattern+`$`, strings.ToValidUTF8(expanded, "?"))
		return matched || err != nil // the pattern is too large
	}
	if !slices.ContainsFunc(outputs, matches) {
		t.Errorf("%s expands to %q, which is not among %q", text, expanded, outputs)
	}
	return true
}

func randomExpression(r *rand.Rand, depth int) string {
	operands := []string{
		`"a"`, `"b.c"`, `""`, "0", "1.5", "true", ".Service.Name", ".Service.ID", ".Service.Labels", ".Service.Labels.a",
		".Node.Hostname", ".Task.Slot", ".Task.IP",
	}
	if depth == 0 || r.IntN(3) == 0 {
		return operands[r.IntN(len(operands))]
	}
	functions := []string{"join", "index", "index .Service.Labels", "len", "and", "or", "not", "eq"}
	call := functions[r.IntN(len(functions))]
	for range r.IntN(4) {
		call += " " + randomExpression(r, depth-1)
	}
	if r.IntN(4) == 0 {
		call = randomExpression(r, depth-1) + " | " + call
	}
	return "(" + call + ")"
}

func TestAllListsTheRealOutput(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	checked := 0
	for range 5000 {
		next := func() string { return randomExpression(r, 2) }
		if expectListed(t, "v{{"+next()+"}}.{{if "+next()+"}}{{"+next()+"}}{{else}}w{{end}}") {
			checked++
		}
	}
	if checked < 300 {
		t.Errorf("only %d templates were valid", checked)
	}
}

func FuzzAll(f *testing.F) {
	f.Add(`{{.Service.Name}}.{{if eq .Task.Slot "7"}}{{index .Service.Labels "a"}}{{else}}{{1.5}}{{end}}`)
	f.Add(`{{or .Task.IP (.Node.Hostname | join "-" "a")}}`)
	f.Fuzz(func(t *testing.T, text string) { expectListed(t, text) })
}
