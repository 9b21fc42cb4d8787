//go:build !race

package integration

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// ownedIdentifiers lists identifiers that only one package, the owner, may use. Each was once used to reimplement the
// same rule in many places. Other code must call the owner package. Only the packages in the "also" field may use the
// identifier directly, each for the stated reason.
var ownedIdentifiers = []struct {
	name, owner string
	also        map[string]string
}{
	{"UpdateStatus_STATE_", "proto/rollout", map[string]string{
		"daemon/internal/legacy": "replays the frozen rules of release c45c217",
	}},
	{`"github.com/distribution/reference"`, "proto/image", nil},
	{`"google.golang.org/grpc/metadata"`, "proto/call", map[string]string{"manager/forward": "forwards trailers without reading them"}},
	{"time.ParseDuration(", "internal/duration", nil},
	{".ListNodes(", "client", nil}, // package client reads all pages of this list and of the next four
	{".ListServices(", "client", nil},
	{".ListTasks(", "client", nil},
	{".ListImages(", "client", nil},
	{".ListFiles(", "client", nil},
	{"NodeStatus_STATE_", "proto/lifecycle", map[string]string{
		"dispatcher":       "records the observed state of nodes",
		"dispatcher/lease": "tracks the nodes that have a lease without a session",

		"gateway/kube/internal/view": "maps each state to a node condition",
	}},
	{"cmp.Or(n.GetDescription().GetHostname(), ", "proto/lifecycle", map[string]string{
		"manager/api/network": "falls back to the short id",
		"proto/usage":         "falls back to the name in the node's response",
	}},
	{`%s and %d more"`, "internal/text", map[string]string{"raftstore/state": "may import only pure packages"}},
	{".GetTaggedAt()", "proto/image", map[string]string{
		"manager/resolver": "picks the most recently tagged image",
		"client":           "shows when a local image was last tagged",
	}},
	{"RestartPolicy_CONDITION_", "manager/orchestrator/restart", map[string]string{
		"proto/spec":      "sets the default",
		"convert/edit":    "builds restart policies",
		"convert/compose": "builds restart policies",

		"gateway/docker/internal/runspec": "builds the restart policies of standalone containers",
		"standalone/internal/engine":      "applies the restart policies of standalone containers",
		"gateway/kube/internal/translate": "builds restart policies",
		"worker/task":                     "lets a sidecar complete in a pod that is not restarted on success",
	}},
	{".GetStopGracePeriod()", "proto/spec", map[string]string{"convert/compose": "exports it only if it is set"}},
	{".GetDrainTimeout()", "proto/spec", map[string]string{
		"convert/compose":            "exports it only if it is set",
		"standalone/internal/engine": "rejects it if it is set",
	}},
	{"Port_PROTOCOL_", "proto/port", map[string]string{
		"proto/spec":    "rejects a port without one",
		"convert/flags": "builds ports",
		"convert/edit":  "removes ports by a flag that may omit the protocol",

		"gateway/kube/internal/translate/network": "builds ports",
	}},
	{"Port_MODE_", "proto/port", map[string]string{
		"proto/spec":    "rejects a port without one",
		"convert/flags": "builds ports",

		"gateway/kube/internal/translate/podspec": "builds ports",
	}},
}

// TestRulesHaveOneOwner exempts test-only packages, which may use any identifier.
func TestRulesHaveOneOwner(t *testing.T) {
	used := make(map[string]bool)
	for _, pkg := range load(t) {
		if pkg.ForTests() {
			continue
		}
		for _, f := range pkg.Written(false) {
			text, err := os.ReadFile("../" + f.Path)
			if err != nil {
				t.Fatal(err)
			}
			code := string(text)
			if slices.Contains(f.Imports, "client") { // package client names its list functions after the RPCs
				code = strings.ReplaceAll(code, "client.List", "")
			}
			for _, o := range ownedIdentifiers {
				if !strings.Contains(code, o.name) {
					continue
				}
				used[o.name+" "+pkg.Dir] = true
				if _, also := o.also[pkg.Dir]; pkg.Dir != o.owner && !also {
					t.Errorf("%s uses %s directly: call %s instead, adding a function there if needed", f.Path, o.name, o.owner)
				}
			}
		}
	}
	for _, o := range ownedIdentifiers {
		places := []string{o.owner}
		for dir := range o.also {
			places = append(places, dir)
		}
		slices.Sort(places)
		for _, dir := range places {
			if !used[o.name+" "+dir] {
				t.Errorf("%s does not use %s: remove it from 'owned'", dir, o.name)
			}
		}
	}
}
