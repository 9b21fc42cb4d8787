package compose_test

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/convert/compose/keys"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/internal/goldentest"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/pod"
)

func TestTableHasExactlyTheKeysOfTheSchema(t *testing.T) {
	var rows []string
	covered := make(map[string]bool) // the table's keys and their ancestors
	for _, section := range keys.Table() {
		for _, under := range section.Under {
			for _, row := range section.Rows {
				for _, key := range row.Keys {
					if covered[under+key] {
						t.Errorf("%s%s has two verdicts", under, key)
					}
					rows = append(rows, under+key)
					for _, above := range prefixes(under + key) {
						covered[above] = true
					}
				}
			}
		}
	}
	specified := make(map[string]bool)
	for _, path := range schema.AttributePaths() {
		specified[string(path)] = true
		if !covered[string(path)] && !slices.ContainsFunc(prefixes(string(path)), func(p string) bool { return slices.Contains(rows, p) }) {
			t.Errorf("%s has no verdict", path)
		}
	}
	for _, key := range rows {
		if !specified[key] && !strings.Contains(key, keys.Extension) {
			t.Errorf("%s is not in the schema", key)
		}
	}
}

// prefixes returns a, a.b and a.b.c for a.b.c.
func prefixes(path string) (all []string) {
	for i, r := range path + "." {
		if r == '.' {
			all = append(all, path[:i])
		}
	}
	return all
}

func TestExamples(t *testing.T) {
	var got strings.Builder
	all := examples()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(&got, "# %s\n%s\n", name, describe(mustLoad(t, fromExample(all[name]))))
	}
	goldentest.Compare(t, "keys/examples.golden", got.String())
}

// unalterableKeys lists the keys whose removal or alteration makes the file invalid. For such a key, the resulting
// error proves that the key is read. examples.golden shows their effect.
var unalterableKeys = []string{
	"env_file.[].required", "gpus.[].capabilities", "deploy.resources.reservations.devices.[].capabilities", "volumes.[].type",
	"depends_on.*.condition", "depends_on.*.required", "per_replica", "ipam.config.[].subnet",
	"networks.*.driver", "secrets.*.external", "configs.*.external",
}

// TestBulkKeysHaveTheirEffect removes or alters each key in the examples. The objects must change if the table lists
// the key as working, and must not change if the table lists the key as accepted.
func TestBulkKeysHaveTheirEffect(t *testing.T) {
	needs.Bulk(t)
	all := examples()
	names, loaded := slices.Sorted(maps.Keys(all)), make(map[string]*compose.Stack)
	for name, doc := range all {
		loaded[name] = mustLoad(t, fromExample(doc))
	}
	proved := func(path string, verdict keys.Verdict) bool {
		for _, name := range names {
			for range variations(all[name], strings.Split(path, ".")) {
				s, err := compose.Load(t.Context(), fromExample(all[name]))
				if err != nil {
					if slices.ContainsFunc(unalterableKeys, func(key string) bool { return strings.HasSuffix(path, key) }) {
						return true
					}
				} else if equal := proto.Equal(s.Objects, loaded[name].Objects) && maps.Equal(s.Built, loaded[name].Built); equal == (verdict == keys.Accepted) {
					return true
				}
			}
		}
		return false
	}
	for _, section := range keys.Table() {
		for _, row := range section.Rows {
			for _, key := range row.Keys {
				if path := section.Under[0] + key; row.Verdict != keys.Refused && row.Verdict != keys.Ignored && !proved(path, row.Verdict) {
					t.Errorf("%s: no example proves the verdict %q", path, row.Verdict)
				}
			}
		}
	}
}

// variations returns an iterator that modifies the tree before each iteration. For each occurrence of the key
// in turn, it removes the key, then sets the key to another value, and finally restores it.
func variations(tree any, path []string) func(yield func() bool) {
	return func(yield func() bool) {
		key := path[len(path)-1]
		for _, parent := range find(tree, path[:len(path)-1]) {
			old, ok := parent[key]
			if !ok {
				continue
			}
			delete(parent, key)
			more := yield()
			parent[key] = altered(old)
			more = more && yield()
			if parent[key] = old; !more {
				return
			}
		}
	}
}

func find(tree any, path []string) (found []mapping) {
	switch tree := tree.(type) {
	case []any:
		for _, item := range tree {
			if len(path) > 0 && path[0] == "[]" {
				found = append(found, find(item, path[1:])...)
			}
		}
	case mapping:
		if len(path) == 0 {
			return []mapping{tree}
		}
		for key, child := range tree {
			if path[0] == key || path[0] == "*" {
				found = append(found, find(child, path[1:])...)
			}
		}
	}
	return found
}

func altered(v any) any {
	switch v := v.(type) {
	case int:
		return v + 1
	case string:
		return v + "1"
	case mapping:
		return mapping{"other": "1"}
	}
	return []any{"other"}
}

func TestKeysMeanTheSameInJobsAndSteps(t *testing.T) {
	for name, doc := range examples() {
		group, _, ok := strings.Cut(name, "/")
		if !ok {
			continue
		}
		want := mustLoad(t, fromExample(doc)).Objects.GetServices()[0].GetSpec()
		services := doc["services"].(mapping)
		app := services["app"].(mapping)

		delete(services, "app")
		doc["jobs"] = mapping{"app": insert(maps.Clone(app), []string{"triggers", "manual"}, true)}
		all := mustLoad(t, fromExample(doc)).Objects.GetServices()
		job := all[len(all)-1].GetSpec()
		job.Mode, job.Job, job.Task.Restart = want.GetMode(), nil, want.GetTask().GetRestart()
		same(t, name+" as a job", want, job)

		if group == "container" {
			delete(doc, "jobs")
			services["app"] = mapping{"image": "main", "pre_start": []any{insert(app, []string{keys.Extension, "sidecar"}, true)}}
			step := pod.NarrowSpec(mustLoad(t, fromExample(doc)).Objects.GetServices()[0].GetSpec().GetTask(), 1)
			c := pod.Main(step)
			c.Name, c.Role, c.Limits, c.Reservations = "", clusterpb.ContainerSpec_ROLE_UNSPECIFIED, nil, nil
			same(t, name+" as a step", want.GetTask(), step)
		}
	}
}

func TestAllRejectedKeysAreReportedTogether(t *testing.T) {
	for _, section := range keys.Table() {
		for _, under := range section.Under {
			doc := mapping{"services": mapping{"app": mapping{"image": "app"}}}
			var want []string
			for _, row := range section.Rows {
				for _, key := range row.Keys {
					if row.Verdict != keys.Refused {
						continue
					}
					var value any = 1
					if key == "models" || key == "networks" {
						value = mapping{"a": nil}
					}
					path := strings.ReplaceAll(under+key, "*", "app")
					insert(doc, strings.Split(path, "."), value)
					want = append(want, "stdin:1: "+strings.ReplaceAll(path, ".[]", "")+": not supported: "+row.Note)
				}
			}
			_, err := compose.Load(t.Context(), fromExample(doc))
			for _, line := range want {
				if !strings.Contains(fmt.Sprint(err), line) {
					t.Fatalf("want %s, got:\n%v", line, err)
				}
			}
		}
	}
}

// TestIgnoredKeysOnlyWarn checks that adding all the ignored keys to a file does not change the resulting objects.
func TestIgnoredKeysOnlyWarn(t *testing.T) {
	const plain = `
services:
  app: {image: app, depends_on: [db], networks: {default: {}}}
  db: {image: db}
networks: {default: {}}`
	s := mustLoad(t, fromText("", plain+`
---
services:
  app:
    annotations: {a: b}
    blkio_config: {weight_device: [{path: /dev/sda, weight: 100}]}
    cgroup_parent: apps
    cpu_count: 1
    cpu_percent: 50
    domainname: example.com
    mac_address: "02:00:00:00:00:01"
    pull_policy: never
    pull_refresh_after: 1h
    storage_opt: {size: 1g}
    external_links: [other]
    depends_on: {db: {condition: service_started, restart: true}}
    networks: {default: {driver_opts: {a: b}, priority: 1, gw_priority: 1, mac_address: "02:00:00:00:00:01"}}
  db: {pull_policy: missing}
networks: {default: {ipam: {options: {a: b}}}}`))
	same(t, "objects", mustLoad(t, fromText("", plain)).Objects, s.Objects)
	names, count := strings.NewReplacer("services.*", "services.app", "networks.*", "networks.default", "depends_on.*", "depends_on.db"), 0
	for _, section := range keys.Table() {
		for _, row := range section.Rows {
			for _, key := range row.Keys {
				if row.Verdict != keys.Ignored {
					continue
				}
				count++
				want := names.Replace(section.Under[0]+key) + ": ignored: " + row.Note
				if !slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.HasSuffix(w, want) }) {
					t.Errorf("no warning %q", want)
				}
			}
		}
	}
	if len(s.Warnings) != count {
		t.Errorf("want %d warnings, got:\n%s", count, strings.Join(s.Warnings, "\n"))
	}
}

// documentedRows returns the rows that the reference lists. It omits the specification's keys that are supported
// without a remark, and merges rows that differ only in their keys.
func documentedRows(all []keys.Row) (rows []keys.Row) {
	for _, row := range all {
		if row.Verdict == keys.Works && row.Note == "" && !strings.Contains(strings.Join(row.Keys, " "), keys.Extension) {
			continue
		}
		row.Note = strings.TrimSuffix(row.Note, "; remove it") // this advice is for messages, not for the reference
		i := slices.IndexFunc(rows, func(r keys.Row) bool { return r.Verdict == row.Verdict && r.Except == row.Except && r.Note == row.Note })
		if i < 0 {
			rows = append(rows, row)
		} else {
			rows[i].Keys = slices.Concat(rows[i].Keys, row.Keys)
		}
	}
	return rows
}

func TestReferenceDocMatchesKeyTable(t *testing.T) {
	const path = "../../docs/reference/compose.md"
	var page strings.Builder
	for _, section := range keys.Table() {
		fmt.Fprintf(&page, "\n### %s\n\n| keys | status | notes |\n|---|---|---|\n", section.Title)
		for _, row := range documentedRows(section.Rows) {
			verdict := map[keys.Verdict]string{keys.Works: "supported", keys.Accepted: "accepted", keys.Ignored: "ignored", keys.Refused: "rejected"}[row.Verdict]
			if row.Except != "" {
				verdict += " unless `" + strings.ReplaceAll(row.Except, " ", "`, `") + "`"
			}
			fmt.Fprintf(&page, "| `%s` | %s | %s |\n", strings.ReplaceAll(strings.Join(row.Keys, "`, `"), ".[]", "[]"), verdict, row.Note)
		}
	}
	goldentest.ComparePage(t, path, page.String())

	for _, block := range strings.Split(string(must(os.ReadFile(path))), "```yaml\n")[1:] {
		text, _, _ := strings.Cut(block, "```")
		mustLoad(t, fromText("testdata/keys", text))
	}
}
