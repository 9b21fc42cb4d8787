package verdict

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/muster/muster/gateway/kube/internal/kinds"
)

var update = flag.Bool("update", false, "rewrite the table of fields in the reference page")

// A new version of k8s.io/api fails this test until its new fields have verdicts.
func TestEveryReachableFieldHasOneVerdict(t *testing.T) {
	sections := make(map[reflect.Type]section)
	for _, s := range table() {
		if _, twice := sections[s.typ]; twice {
			t.Errorf("%s has two sections", s.typ)
		}
		sections[s.typ] = s
	}
	seen := map[reflect.Type]bool{reflect.TypeFor[resource.Quantity](): true, reflect.TypeFor[intstr.IntOrString](): true}
	var visit func(typ reflect.Type)
	visit = func(typ reflect.Type) {
		for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map {
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct || seen[typ] {
			return
		}
		seen[typ] = true
		var listed, actual []string
		for _, r := range sections[typ].rows {
			listed = append(listed, strings.Fields(r.fields)...)
		}
		for _, m := range members(typ) {
			actual = append(actual, m.name)
		}
		if slices.Sort(listed); !slices.Equal(listed, slices.Sorted(slices.Values(actual))) {
			t.Errorf("%s has the fields %v, but the table lists %v", typ, actual, listed)
		}
		for _, m := range index()[typ] {
			if m.row.verdict == supported {
				visit(typ.FieldByIndex(m.index).Type)
			}
		}
	}
	for _, r := range kinds.All() {
		if !r.ReadOnly {
			visit(reflect.TypeOf(r.Stored().New()))
		}
	}
	for typ := range sections {
		if !seen[typ] {
			t.Errorf("no supported field has the type %s", typ)
		}
	}
}

func TestReferencePageHasTheTable(t *testing.T) {
	const page, header = "../../../../../docs/reference/kubernetes.md", "| Type | Fields | Verdict | Note |\n|---|---|---|---|\n"
	content, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, _, found := strings.Cut(string(content), header)
	if !found {
		t.Fatalf("%s has no table of fields", page)
	}
	want := before + header + markdown()
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(content) != want {
		t.Errorf("%s is out of date; run this test with -update", page)
	}
}

// markdown returns the rows of the fields that have a restriction. Types with the same restrictions share their rows.
func markdown() string {
	var distinct []string
	types := make(map[string][]string)
	for _, s := range table() {
		rows := strings.Join(restrictions(s.rows), "| | ")
		if rows != "" && types[rows] == nil {
			distinct = append(distinct, rows)
		}
		types[rows] = append(types[rows], s.typ.Name())
	}
	var out strings.Builder
	for _, rows := range distinct {
		out.WriteString("| " + strings.Join(types[rows], ", ") + " | " + rows)
	}
	return out.String()
}

// restrictions returns a table line, without its first column, for each row that is ignored or rejected, or that has a
// note.
func restrictions(rows []row) (lines []string) {
	code := func(words []string) string { return "`" + strings.Join(words, "`, `") + "`" }
	for _, r := range rows {
		if r.note == "" && (r.verdict == supported || r.verdict == opaque) {
			continue
		}
		word := map[verdict]string{supported: "supported", opaque: "supported", ignored: "ignored", rejected: "rejected"}[r.verdict]
		if len(r.except) > 0 {
			word += " unless `" + strings.Join(r.except, "` or `") + "`"
		}
		if r.note == "use "+strings.Join(r.except, " or ") { // repeats the verdict
			r.note = ""
		}
		lines = append(lines, fmt.Sprintf("%s | %s | %s |\n", code(strings.Fields(r.fields)), word, r.note))
	}
	return lines
}
