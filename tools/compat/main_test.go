package main

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
)

// probeOutput is the probe's report for testdata/release.txtar.
const probeOutput = `{
	"Commands": [
		{"Path": "muster node ls", "Use": "ls", "Short": "List nodes"},
		{"Path": "muster node ps", "Use": "ps", "Short": "List the tasks of a node"},
		{"Path": "muster node inspect", "Use": "inspect", "Short": "Inspect nodes"}
	],
	"Features": [{"Kind": "flag", "Name": "--quiet"}]
}`

// loadEdited loads testdata/release.txtar and probeOutput after applying pairs of old and new text
// to them.
func loadEdited(t *testing.T, pairs ...string) *tree {
	t.Helper()
	data, err := os.ReadFile("testdata/release.txtar")
	if err != nil {
		t.Fatal(err)
	}
	source, probed := string(data), probeOutput
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(source+probed, pair[0]) {
			t.Fatalf("the module does not contain %q", pair[0])
		}
		source, probed = strings.ReplaceAll(source, pair[0], pair[1]), strings.ReplaceAll(probed, pair[0], pair[1])
	}
	dir := t.TempDir()
	files, err := txtar.FS(txtar.Parse([]byte(source)))
	if err == nil {
		err = os.CopyFS(dir, files)
	}
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := typeCheck(t.Context(), dir)
	if err == nil {
		err = json.Unmarshal([]byte(probed), &loaded.probe)
	}
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

// moveStore moves the package store, renames one of its types, and leaves forwarders at the old import path.
func moveStore(more ...string) []string {
	return append([]string{
		`"example.com/m/store"`, `"example.com/m/internal/store"`,
		"type Opener ", "type Source ",
		"-- store/store.go --", `-- store/forward.go --
package store

import (
	"example.com/m/internal/noun"
	moved "example.com/m/internal/store"
)

type (
	Config = moved.Config
	Opener = moved.Source
	Cache[K comparable] = moved.Cache[K]
)

func NewCache[K ~string | ~int]() *Cache[K] { return moved.NewCache[K]() }

func Defaults() noun.Options { return moved.Defaults() }
-- internal/store/store.go --`,
	}, more...)
}

func TestCompare(t *testing.T) {
	released := loadEdited(t)
	for name, tt := range map[string]struct {
		edits []string
		want  []string // the start of each reported line
	}{
		"renames and additions": {edits: []string{
			"nodeTable", "columns", "details", "shape", "{name}", "{id}", "List nodes", "List the nodes", "Newest = 2", "Newest = 3",
			"NodeServiceClient interface{", "NodeServiceClient interface{ ListNodes();",
			"Count int", "Count, Failed int64", `"role"}
	metric`, `"role", "zone"}
	metric`,
		}},
		"a move with forwarders": {edits: moveStore()},
		"a move that loses a method": {
			moveStore("func (Config) Validate", "func (Config) validate", ") Put(K)", ") put(K)"),
			[]string{"Go API (*store.Cache[K]).Put: removed", "Go API store.Config.Validate: removed"},
		},
		"a move without forwarders": {
			[]string{"-- daemon/", "-- internal/daemon/", "m/daemon", "m/internal/daemon"}, []string{"Go API daemon.Serve: removed"},
		},
		"a function":                          {[]string{"func Run(", "func run("}, []string{"Go API cli.Run: removed"}},
		"a signature":                         {[]string{"Cache[string]", "Cache[int]"}, []string{"Go API cli.Run: changed"}},
		"a constant":                          {[]string{"First  = 1", "First = 0"}, []string{"Go API proto/format.First: value changed"}},
		"a new method of an interface":        {[]string{"Open(Config)", "Open(Config); Close()"}, []string{"Go API store.Opener.Close: added"}},
		"comparability":                       {[]string{"Dir string", "Dir string; more []int"}, []string{"Go API store.Config: old is comparable"}},
		"a field of an exposed internal type": {[]string{"Quiet bool", ""}, []string{"Go API internal/noun.Options.Quiet: removed"}},
		"a flag":                              {[]string{"--quiet", "--silent"}, []string{"flag --quiet: removed"}},
		"a variable":                          {[]string{"MUSTER_HOST", "MUSTER_ADDR"}, []string{"environment variable MUSTER_HOST: removed"}},
		"an HTTP route":                       {[]string{"GET /nodes", "POST /nodes"}, []string{"HTTP route GET /nodes/{} of daemon: removed"}},
		"the handler of a gRPC route":         {[]string{"func (server) GetNode() {}", ""}, []string{"gRPC route /control.v1.NodeService/GetNode: removed"}},
		"a metric":                            {[]string{"muster_restarts_total", "muster_restarts"}, []string{"metric muster_restarts_total: removed", "metric muster_restarts_total of"}},
		"the type and a label of a gauge":     {[]string{"metric.Gauge(", "metric.Counter(", `"node", `, ""}, []string{"metric muster_nodes of type gauge", "metric muster_nodes with label node"}},
		"a filter":                            {[]string{`Key: "role"`, ""}, []string{`filter role of "muster node ls"`}},
		"a column that another table has":     {[]string{`, {Field: "Name", Header: "NAME"}`, ""}, []string{`table column .Name of "muster node ls"`, `table column .Name shown as "NAME" of "muster node ls"`}},
		"a hidden column":                     {[]string{"Hidden: false", "Hidden: true"}, []string{`table column .Name shown as "NAME" of "muster node ps"`}},
		"a header":                            {[]string{"NODE ID", "NODE"}, []string{`table column .ID shown as "NODE ID"`}},
		"a field of a row":                    {[]string{`"Age": 1`, ""}, []string{`output field .Age of "muster node ls"`}},
		"a JSON name":                         {[]string{"ports,", "published,"}, []string{`output field .Ports (JSON array of object "ports") of "muster node inspect"`}},
		"a JSON type":                         {[]string{"Count int", "Count string"}, []string{`output field .Count (JSON number "Count") of "muster node ps"`}},
		"a nested field":                      {[]string{"Target uint16", ""}, []string{"output field .Ports[].Target"}},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := compare(released, loadEdited(t, tt.edits...))
			if err != nil || !slices.EqualFunc(got, tt.want, strings.HasPrefix) {
				t.Errorf("got %q, %v\nwant %q", got, err, tt.want)
			}
		})
	}
}

func TestUnrecognizedDeclarationsFail(t *testing.T) {
	blind := loadEdited(t, "Column", "Cell")
	if _, err := compare(blind, blind); err == nil || !strings.Contains(err.Error(), "found no table column") {
		t.Errorf("got %v", err)
	}
}
