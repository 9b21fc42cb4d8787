package upgrade

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
)

// NextVersion is the version number of [NextProgram].
const NextVersion = "99.0.0"

var linkNext = sync.OnceValues(func() (string, error) {
	return story.RunAtRepoRoot(`go build -ldflags "-s -w -X main.version=$1" -o .cache/next/muster ./cmd/muster`, NextVersion)
})

// NextProgram builds this source with a different version number and returns the binary's path.
func NextProgram(t *testing.T) string {
	t.Helper()
	if _, err := linkNext(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(checkout.Dir(), ".cache/next/muster")
}

// AwaitVersion waits until the nodes are ready, and report the version of a program.
func AwaitVersion(t *testing.T, c *fleet.Fleet, program string, on ...*nodes.Node) {
	t.Helper()
	version := story.MustRunAtRepoRoot(t, `"$1" --version | cut -d' ' -f3`, program)
	c.Eventually("nodes to run "+version, fleet.Converge, func() error {
		out := c.Nodes[0].Muster("node", "ls", "--format", "{{.ManagerStatus}} {{.Hostname}} {{.Status}} {{.Availability}} {{.EngineVersion}}").Stdout
		for _, n := range on {
			if !strings.Contains(out, n.Name+" Ready Active "+version) || strings.Contains(out, "Unreachable") {
				return fmt.Errorf("the nodes are:\n%s", out)
			}
		}
		return nil
	})
}
