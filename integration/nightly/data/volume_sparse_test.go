package data

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/releases"
)

// TestSparseVolumeBetweenReleases moves a volume from release 0.3.0, between two current nodes, and back. The release
// also restores a current node's backup.
func TestSparseVolumeBetweenReleases(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 3})
	rack.Install(releases.Binary(t, "eb4b120e"), rack.Nodes[0])
	c, dir := fleet.Make(rack, t, 1), t.TempDir()
	released := c.Nodes[0]
	expect := func(n *nodes.Node, volume string) {
		t.Helper()
		story.MustRunAtRepoRoot(t, `cmp "$1/f" "$2/f" && test "$(du -k "$2/f" | cut -f1)" -le 128`, dir, filepath.Join(n.StateDir(), "volumes", volume, "_data"))
	}
	restore := func(volume, archive string) {
		t.Helper()
		cmd := released.MusterCommand(t.Context(), "volume", "restore", "--node", released.Name, volume)
		cmd.Stdin = strings.NewReader(archive)
		if r, err := released.Run(cmd); err != nil || r.Exit != 0 {
			t.Fatal(r, err)
		}
		expect(released, volume)
	}
	restore("data", story.MustRunAtRepoRoot(t, `cd "$1" && truncate -s 20M f && printf data >>f && truncate -s 40M f && tar -cS .`, dir))
	for _, n := range c.Nodes[1:] {
		released.MustMuster("volume", "move", "data", "--to", n.Name)
		expect(n, "data")
	}
	archive := released.MustMuster("volume", "backup", "data")
	if len(archive) > 128<<10 {
		t.Errorf("the backup of 4 bytes has %d bytes", len(archive))
	}
	restore("copy", archive)
	released.MustMuster("volume", "move", "data", "--to", released.Name)
	expect(released, "data")
}
