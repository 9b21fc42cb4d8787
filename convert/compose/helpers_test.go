package compose_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/proto/stack"
)

type mapping = map[string]any

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fromText returns options that load text as if it were a file in dir.
func fromText(dir, text string) compose.Options {
	return compose.Options{Name: "s", Dir: dir, Files: []string{"-"}, Stdin: strings.NewReader(text), Environ: []string{"TOKEN=abc", "TOKEN1=def"}}
}

func mustLoad(t *testing.T, o compose.Options) *compose.Stack {
	t.Helper()
	s, err := compose.Load(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func fromExample(doc any) compose.Options {
	o := fromText("testdata/keys", string(must(json.Marshal(doc))))
	if settings := find(doc, []string{"x-muster"}); len(settings) > 0 && settings[0]["files"] != nil {
		o.Dir, o.Files = "testdata/keys/selected", nil // a flag would override the key, so .env selects standard input
	}
	return o
}

// examples returns the files of examples.yaml by name.
func examples() (all map[string]mapping) {
	must(0, yaml.Unmarshal(must(os.ReadFile(filepath.Join("testdata", "keys", "examples.yaml"))), &all))
	for _, doc := range all {
		if app, ok := doc["app"].(mapping); ok {
			if app["image"] == nil {
				app["image"] = "app"
			}
			delete(doc, "app")
			insert(doc, []string{"services", "app"}, app)
		}
	}
	return all
}

// insert puts a value into a tree and returns the tree. The path uses the syntax of the table of keys.
func insert(tree any, path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	if path[0] == "[]" {
		list, _ := tree.([]any)
		return []any{insert(append(list, nil)[0], path[1:], value)}
	}
	m, ok := tree.(mapping)
	if !ok {
		m = make(mapping)
	}
	m[path[0]] = insert(m[path[0]], path[1:], value)
	return m
}

func same(t *testing.T, desc string, want, got proto.Message) {
	t.Helper()
	if !proto.Equal(want, got) {
		t.Errorf("%s (-want +got):\n%s", desc, cmp.Diff(want, got, protocmp.Transform()))
	}
}

// describe writes one line for each object and warning.
func describe(s *compose.Stack) string {
	var out strings.Builder
	short := strings.NewReplacer(stack.Label, "STACK", "com.docker.stack.image", "IMAGE", `\"`, `"`, `"`, "", ",", " ")
	line := func(kind string, m proto.Message, more string) {
		out.WriteString(kind + " " + short.Replace(string(must(json.Marshal(json.RawMessage(must(protojson.Marshal(m))))))) + more + "\n")
	}
	for _, o := range s.Objects.GetServices() {
		line("service", o, "")
	}
	for _, o := range s.Objects.GetNetworks() {
		line("network", o, "")
	}
	for _, o := range s.Objects.GetVolumes() {
		line("volume", o, "")
	}
	for _, o := range s.Objects.GetFiles() {
		if o.GetSpec().GetTree() {
			line("tree", o.GetSpec(), "")
		} else {
			line("file", o.GetSpec(), " "+string(must(json.Marshal(string(o.GetContent())))))
		}
	}
	for _, w := range s.Warnings {
		out.WriteString("warning " + w + "\n")
	}
	return out.String()
}
