package dockerdiff

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/peer"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/pack"
)

var recording = flag.String("recording", "", "read dockerd's responses from this file, or write them to it if it does not exist")

const (
	// image names a closed port, because Swarm contacts the registry for every task, and that must fail immediately.
	image  = "127.0.0.1:1/busybox:1"
	absent = "absent"
)

// pattern matches a line of the form "REQUEST FIELD: DOCKERD -> MUSTER". In a pattern, * matches any text, and {A,B}
// matches A or B.
type pattern string

func (p pattern) compile() *regexp.Regexp {
	quoted := strings.ReplaceAll(regexp.QuoteMeta(string(p)), `\*`, `.*`)
	return regexp.MustCompile("^" + regexp.MustCompile(`\\\{[^{}]*,[^{}]*\\\}`).ReplaceAllStringFunc(quoted, func(choice string) string {
		return "(" + strings.ReplaceAll(choice[2:len(choice)-2], ",", "|") + ")"
	}) + "$")
}

// difference is an entry of testdata/differences.yaml.
type difference struct {
	// Quote is text from the reference's list of differences.
	Quote string
	Match []pattern
}

// correction is an entry of testdata/docker28.yaml.
type correction struct {
	// Source is the file of moby v28.3.3 that shows the change.
	Source string
	// Where matches "REQUEST FIELD: VALUE" in the responses of 26.1. Set replaces the last part of that field's path, and
	// gives the value that 28.3 has there.
	Where pattern
	Set   map[string]string
}

func TestResponsesMatchDockerd(t *testing.T) {
	needs.Programs(t, "iptables")
	requests := readYAML[[]request](t, "testdata/requests.yaml")
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Spare: 1})
	archive := peer.Archive(t, pack.Busybox(image))
	want := dockerdResponses(t, rack.Spare[0], archive, requests)
	for _, c := range readYAML[[]correction](t, "testdata/docker28.yaml") {
		if !c.apply(want) {
			t.Errorf("testdata/docker28.yaml: %s matches nothing", c.Where)
		}
	}
	rack.Start()
	muster := newDaemon(t, "muster", socketOf(rack.Nodes[0]))
	muster.prepare(rack.Nodes[0], archive)
	got := muster.run(requests)

	var lines []string
	fields := 0
	for _, r := range requests {
		lines = append(lines, compare(r.Name, want[r.Name], got[r.Name])...)
		fields += len(want[r.Name])
	}
	t.Logf("%d requests, %d fields in dockerd's responses, %d differences", len(requests), fields, len(lines))
	unlisted := slices.Clone(lines)
	for _, d := range readYAML[[]difference](t, "testdata/differences.yaml") {
		for _, p := range d.Match {
			matches := p.compile().MatchString
			if !slices.ContainsFunc(lines, matches) {
				t.Errorf("%s does not differ any more: remove it from testdata/differences.yaml, and update %q in the reference", p, d.Quote)
			}
			unlisted = slices.DeleteFunc(unlisted, matches)
		}
	}
	if len(unlisted) > 0 {
		t.Errorf("unlisted differences (dockerd -> muster):\n%s", strings.Join(unlisted, "\n"))
	}
}

func TestRequestsHaveUniqueNames(t *testing.T) {
	seen := make(map[string]bool)
	for _, r := range readYAML[[]request](t, "testdata/requests.yaml") {
		if seen[r.Name] || r.Name == "" {
			t.Errorf("%s needs a unique name, not %q", r.Send, r.Name)
		}
		seen[r.Name] = true
	}
}

func socketOf(host *nodes.Node) string { return filepath.Join(host.RunDir(), "docker.sock") }

func dockerdResponses(t *testing.T, host *nodes.Node, archive string, requests []request) (all map[string]response) {
	t.Helper()
	if data, err := os.ReadFile(*recording); err == nil {
		if err := json.Unmarshal(data, &all); err != nil {
			t.Fatal(err)
		}
		return all
	}
	peer.Dockerd(t, host, socketOf(host), `{"default-cgroupns-mode": "private"}`) // the default with cgroup v2
	dockerd := newDaemon(t, "dockerd", socketOf(host))
	dockerd.prepare(host, archive)
	all = dockerd.run(requests)
	if *recording != "" {
		data, _ := json.Marshal(all)
		if err := os.WriteFile(*recording, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// apply changes the responses, and reports whether any field matched.
func (c correction) apply(all map[string]response) (matched bool) {
	where := c.Where.compile()
	for name, r := range all {
		for path, value := range maps.Clone(r) {
			if !where.MatchString(name + " " + path + ": " + value) {
				continue
			}
			matched = true
			for last, newer := range c.Set {
				r[path[:strings.LastIndex(path, ".")+1]+last] = newer
			}
		}
	}
	return matched
}

// compare returns a line for each field that differs. If the statuses differ, the bodies are not compared.
func compare(name string, want, got response) (lines []string) {
	paths := maps.Clone(want)
	maps.Copy(paths, got)
	if want["status"] != got["status"] {
		paths = response{"status": ""}
	}
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		if theirs, ours := cmp.Or(want[path], absent), cmp.Or(got[path], absent); theirs != ours {
			lines = append(lines, fmt.Sprintf("%s %s: %s -> %s", name, path, theirs, ours))
		}
	}
	return lines
}
