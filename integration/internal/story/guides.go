package story

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/daemon"
	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/internal/manual"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// Guide describes the node that a guide's examples assume.
type Guide struct {
	Manager    bool
	Configured bool   // the daemon reads the page's daemon.yaml
	Clients    string // a directory in .cache to add to PATH
	Images     []pack.Image
	Then       string // a script with checks that the page does not show
}

// Start creates the node, with the images that the guide assumes.
func (g Guide) Start(t *testing.T, dir string) *fleet.Fleet {
	t.Helper()
	config := nodes.Config{Nodes: 1}
	if g.Configured {
		config.Flags = []string{"--config", filepath.Join(dir, daemon.DefaultConfigFile)}
	}
	rack := nodes.Build(t, config)
	if g.Manager {
		fleet.Make(rack, t, 1)
	} else {
		rack.Start()
	}
	for _, image := range g.Images {
		fleet.Of(rack, t).Load(image)
	}
	return fleet.Of(rack, t)
}

// Follow runs the blocks in order on a new node, and checks each command's output.
func (g Guide) Follow(t *testing.T, blocks []manual.Block) {
	t.Helper()
	w := Workflow{T: t, Dir: t.TempDir(), Bin: needs.Runtime(t, "muster-builder", "muster-compose", "muster-container", "muster-kube")}
	if g.Clients != "" {
		w.Bin += ":" + needs.Cached(t, g.Clients)
	}
	for _, b := range blocks {
		if b.File != "" {
			b.Write(t, w.Dir)
		}
	}
	c := g.Start(t, w.Dir)
	w.Node = c.Nodes[0]

	prelude := "exec 2>&1\n"
	for _, b := range blocks {
		for _, e := range b.Commands {
			line := strings.ReplaceAll(e.Command, "/run/muster", w.Node.RunDir())
			if e.Endless {
				line += ` >printed 2>&1 & until grep -qs . printed; do kill -0 $! || break; sleep 0.1; done; kill $!; wait; cat printed`
			}
			r := w.Run(prelude + line)
			e.Check(t, r.Exit, r.Stdout)
			if strings.HasPrefix(line, "export ") {
				prelude += line + "\n"
			}
		}
	}
	w.Must("set -ex" + g.Then)
}

// BlocksOf returns the files of a page below docs/, and the command blocks that name a test.
func BlocksOf(t *testing.T, page, test string) []manual.Block {
	t.Helper()
	blocks := manual.Read(t, "docs/"+page, Document(t, page), func(string) bool { return false })
	return slices.DeleteFunc(blocks, func(b manual.Block) bool { return b.File == "" && b.Test != test })
}

// Document returns the text of a file below docs/.
func Document(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(checkout.Dir(), "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
