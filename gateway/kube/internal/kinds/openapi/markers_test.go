package openapi

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"k8s.io/kube-openapi/pkg/validation/spec"
)

// TestMarkers compares markers.txt with the source of the Kubernetes modules, and rewrites it if it is outdated.
func TestMarkers(t *testing.T) {
	packages := []string{"k8s.io/apimachinery/pkg/apis/meta/v1"}
	models := Models()
	for name := range models {
		if rest, ok := strings.CutPrefix(name, "io.k8s.api."); ok {
			packages = append(packages, "k8s.io/api/"+strings.Join(strings.Split(rest, ".")[:2], "/"))
		}
	}
	slices.Sort(packages)
	list, err := exec.Command("go", append([]string{"list", "-find", "-f", "{{.ImportPath}} {{.Dir}}"}, slices.Compact(packages)...)...).Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var lines []string
	for line := range strings.Lines(string(list)) {
		pkg, dir, _ := strings.Cut(strings.TrimSpace(line), " ")
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, "types.go"), nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, fileMarkers("io.k8s"+strings.ReplaceAll(strings.TrimPrefix(pkg, "k8s.io"), "/", ".")+".", file, models)...)
	}
	slices.Sort(lines)
	if want := strings.Join(lines, ""); want != markerText {
		t.Errorf("markers.txt was outdated; rewriting it: %v", os.WriteFile("markers.txt", []byte(want), 0o644))
	}
}

// fileMarkers returns the lines of markers.txt for the models in a file. It omits the markers that the generator
// infers.
func fileMarkers(modelPrefix string, file *ast.File, models map[string]*spec.Schema) (lines []string) {
	add := func(name string, doc *ast.CommentGroup, omitEmpty bool) {
		var markers []string
		for line := range strings.Lines(doc.Text()) {
			marker, ok := strings.CutPrefix(strings.TrimSpace(line), "+")
			key, value, _ := strings.Cut(marker, "=")
			if ok && !slices.Contains(markers, marker) && (key == "listMapKey" || key == "mapType" || key == "structType" ||
				key == "listType" && value != "atomic" || key == "default" && json.Valid([]byte(value)) && !strings.Contains(value, " ") ||
				marker == "optional" && !omitEmpty || marker == "required" && omitEmpty) {
				markers = append(markers, marker)
			}
		}
		if len(markers) > 0 {
			lines = append(lines, name+" "+strings.Join(markers, " ")+"\n")
		}
	}
	for _, decl := range file.Decls {
		general, ok := decl.(*ast.GenDecl)
		if !ok || general.Tok != token.TYPE {
			continue
		}
		typ := general.Specs[0].(*ast.TypeSpec)
		structure, ok := typ.Type.(*ast.StructType)
		if !ok || models[modelPrefix+typ.Name.Name] == nil {
			continue
		}
		add(modelPrefix+typ.Name.Name, general.Doc, false)
		for _, f := range structure.Fields.List {
			if f.Tag == nil {
				continue
			}
			if name, options, _ := strings.Cut(reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("json"), ","); name != "" {
				add(modelPrefix+typ.Name.Name+"."+name, f.Doc, strings.Contains(options, "omitempty"))
			}
		}
	}
	return lines
}
