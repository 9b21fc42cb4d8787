package stories

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/nodes/servers"
)

// TestTutorial runs every command of docs/tutorial.md on a laptop with three empty servers, and compares the output with
// the page. Only the first node gets the base image, so the others must fetch the built images from it.
func TestTutorial(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "curl")
	s := servers.Boot(t, 3)
	page := regexp.MustCompile(`\bi(\d)\b`).ReplaceAllString(withAddresses(s, document(t, "tutorial.md")), "node$1")
	for i, b := range manual.Read(t, "docs/tutorial.md", page, func(string) bool { return false }) {
		if b.File != "" {
			b.Write(t, s.Laptop)
		}
		for _, n := range s.Nodes {
			if n.Name != b.Lost {
				continue
			}
			n.Kill()
			s.Eventually("five tasks to run on the other nodes", fleet.Converge, func() error {
				out := s.Must("muster service ps --filter desired-state=running --format '{{.Node}} {{.CurrentState}}' web")
				if strings.Count(out, " Running") != 5 || strings.Contains(out, n.Name) {
					return fmt.Errorf("the tasks are:\n%s", out)
				}
				return nil
			})
		}
		for _, e := range b.Commands {
			r := s.Run("exec 2>&1; " + e.Command)
			e.Check(t, r.Exit, r.Stdout)
		}
		if i == 0 {
			loadNginx(t, s, "nginx:1.28")
		}
	}
}
