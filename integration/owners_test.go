package integration

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// owned lists identifiers that were once used to implement the same rule in many places. Other code
// must call the owner package. Only the packages in also may use the identifier directly, each for
// the stated reason.
var owned = []struct {
	name, owner string
	also        map[string]string
}{
	{"UpdateStatus_STATE_", "proto/rollout", map[string]string{
		"convert/docker":         "has Docker's word for each",
		"daemon/internal/legacy": "replays the frozen rules of release c45c217",
	}},
	{`"github.com/distribution/reference"`, "proto/image", nil},
	{`"google.golang.org/grpc/metadata"`, "proto/call", map[string]string{"manager/forward": "hands trailers on unread"}},
	{".ListNodes(", "cli/command", nil}, // reads all pages, as for the next four
	{".ListServices(", "cli/command", nil},
	{".ListTasks(", "cli/command", nil},
	{".ListImages(", "cli/command", nil},
	{".ListFiles(", "cli/command", nil},
	{"NodeStatus_STATE_", "proto/lifecycle", map[string]string{
		"dispatcher":       "writes down what is seen of nodes",
		"dispatcher/lease": "knows which nodes have a lease without a session",
	}},
	{"cmp.Or(n.GetDescription().GetHostname(), ", "proto/lifecycle", map[string]string{
		"manager/api/network": "falls back to the short id",
		"proto/usage":         "falls back to the name that the node's answer has",
	}},
	{`%s and %d more"`, "internal/text", map[string]string{"raftstore/state": "imports only what is known to be pure"}},
	{".GetTaggedAt()", "proto/image", map[string]string{
		"manager/resolver": "picks the one that was named last",
	}},
	{"RestartPolicy_CONDITION_", "manager/orchestrator/restart", map[string]string{
		"proto/spec":      "says which of them is meant by none",
		"convert/edit":    "makes restart policies",
		"convert/compose": "makes restart policies",
	}},
	{".GetStopGracePeriod()", "proto/spec", map[string]string{"convert/compose": "exports it only if it is set"}},
	{".GetDrainTimeout()", "proto/spec", map[string]string{"convert/compose": "exports it only if it is set"}},
	{"Port_PROTOCOL_", "proto/port", map[string]string{
		"proto/spec":    "refuses a port without one",
		"convert/flags": "makes ports",
		"convert/edit":  "removes ports by a flag that may leave it open",
	}},
	{"Port_MODE_", "proto/port", map[string]string{
		"proto/spec":    "refuses a port without one",
		"convert/flags": "makes ports",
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
			for _, o := range owned {
				if !strings.Contains(string(text), o.name) {
					continue
				}
				used[o.name+" "+pkg.Dir] = true
				if _, also := o.also[pkg.Dir]; pkg.Dir != o.owner && !also {
					t.Errorf("%s uses %s directly: call %s instead, adding a function there if needed", f.Path, o.name, o.owner)
				}
			}
		}
	}
	for _, o := range owned {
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
