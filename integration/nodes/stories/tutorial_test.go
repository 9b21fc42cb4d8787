package stories

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestTutorial runs every command of docs/tutorial.md in a shell, and compares the output with the page. Only the first
// node has the base image, so the others must fetch the built images from it.
func TestTutorial(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "curl")
	bin, dir := needs.Runtime(t, "muster-builder", "muster-compose", "muster-container"), t.TempDir()
	text, err := os.ReadFile("../../../docs/tutorial.md")
	if err != nil {
		t.Fatal(err)
	}
	rack := nodes.New(t, 3)
	rack.Start()
	c, first := fleet.Of(rack, t), rack.Nodes[0]
	c.Load(pack.Nginx("nginx:1.28"), first)
	hosts := map[string]*nodes.Node{manual.Real: first}
	for _, n := range rack.Nodes {
		hosts[n.Name] = n
	}
	page := regexp.MustCompile(`\bi(\d)\b`).ReplaceAllString(string(text), "node$1")
	page = strings.ReplaceAll(page, "192.0.2.10", first.Addr.String())

	token := ""
	for _, b := range manual.Read(t, "docs/tutorial.md", page, func(string) bool { return false }) {
		if b.File != "" {
			b.Write(t, dir)
		}
		if b.Lost != "" {
			hosts[b.Lost].Kill()
			c.AwaitRunning("web", 5, hosts[b.Lost])
		}
		for _, e := range b.Commands {
			r := workflow{t: t, node: hosts[b.On], dir: dir, bin: bin}.run("exec 2>&1; " + strings.ReplaceAll(e.Command, "MSTR-1-…", token))
			e.Check(t, r.Exit, r.Stdout)
			if printed := regexp.MustCompile(`MSTR-1-\S+`).FindString(r.Stdout); printed != "" {
				token = printed
			}
		}
	}
}
