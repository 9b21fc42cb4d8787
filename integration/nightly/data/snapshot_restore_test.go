package data

import (
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestSnapshotRestoreWithoutACluster checks that a stopped container sees the restored data, also through a subpath.
func TestSnapshotRestoreWithoutACluster(t *testing.T) {
	t.Parallel()
	rack := nodes.Build(t, nodes.Config{Nodes: 1})
	rack.Start()
	fleet.Of(rack, t).Load(pack.Busybox("busybox:1"))
	n := rack.Nodes[0]
	run := func(line string, args ...string) string {
		return n.MustMuster(append(strings.Fields(line), args...)...)
	}
	run("run --rm --network none -v wal:/w busybox:1 mkdir /w/sub")
	run("run -d --name db --network none -v data:/d --mount source=wal,target=/w,volume-subpath=sub busybox:1 sleep inf")
	run("exec db sh -c", "echo good | tee /d/f /w/f")
	run("volume snapshot create --name s data")
	run("exec db sh -c", "echo mistake | tee /d/f /w/f")
	if !strings.Contains(run("volume backup --snapshot wal"), "mistake") {
		t.Error("the archive lacks the last write")
	}
	if r := n.Muster("volume", "snapshot", "restore", "-f", "data", "s"); r.Exit != 1 || !strings.Contains(r.Stderr, "in use by container db") {
		t.Errorf("under a running container: %+v", r)
	}
	run("stop -t 0 db")
	restored := n.Muster("volume", "snapshot", "restore", "-f", "data", "s")
	run("start db")
	if got := strings.TrimSpace(run("exec db cat /d/f /w/f")); got != "good\ngood" {
		t.Errorf("the container reads %q", got)
	}
	_, undo, printed := strings.Cut(restored.Stderr, "To bring it back, run:\n  muster ")
	if restored.Exit != 0 || !printed {
		t.Fatalf("the restore: %+v, want an undo", restored)
	}
	run("stop -t 0 db")
	run(undo, "--force")
	run("start db")
	if got := strings.TrimSpace(run("exec db cat /d/f /w/f")); got != "mistake\nmistake" {
		t.Errorf("after the undo, the container reads %q", got)
	}
	run("rm -f db")
	run("volume prune -af")
	if got := run("volume snapshot ls -q") + run("volume snapshot ls -q --replaced"); got != "" {
		t.Errorf("snapshots of pruned volumes: %s", got)
	}
}
