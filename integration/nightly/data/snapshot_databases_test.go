package data

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
)

// TestDatabaseSnapshots takes 20 snapshots of each database under writes, on each file system.
func TestDatabaseSnapshots(t *testing.T) {
	t.Parallel()
	for _, e := range []database.Engine{database.Postgres(), database.MariaDB(), database.SQLite()} {
		t.Run(e.Name+"-ext4", func(t *testing.T) { checkSnapshotsRecover(t, e, false, 20) })
		t.Run(e.Name+"-xfs", func(t *testing.T) { checkSnapshotsRecover(t, e, true, 20) })
	}
}

// checkSnapshotsRecover starts a database from each snapshot, and checks that it has every row that was committed before
// the snapshot. The power is cut in between, so the snapshots must also be durable.
func checkSnapshotsRecover(t *testing.T, e database.Engine, xfs bool, snapshots int) {
	t.Helper()
	t.Parallel()
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 1, Disk: 8 << 30, XFS: xfs}), t, 1)
	n := c.Nodes[0]
	c.Load(e.Image)
	n.MustMuster("service", "create", "-d", "--name", "db", "--mount", "source=db,target="+e.Dir, e.Image.Name)
	db := e.In(t, n, "db")
	db.Init()
	writer := db.Write()
	committed := make([]int, snapshots)
	for i := range committed {
		time.Sleep(rand.N(500 * time.Millisecond)) // vary the position in the database's checkpoint cycle
		committed[i] = writer.Committed()
		n.MustMuster("volume", "snapshot", "create", "--name", fmt.Sprint("s", i), "db")
	}
	writer.Committed()
	n.Kill()
	last := writer.Stop()
	n.Start()
	db.Check(last)
	pauses := strings.Fields(n.MustMuster("volume", "snapshot", "ls", "--format", "{{.Pause}}", "db"))
	t.Logf("rows %v, pauses %v", committed, pauses)
	if slices.Contains(pauses, "0s") {
		t.Error("the database was not frozen") // a small database often survives that
	}

	for i, rows := range committed {
		name := fmt.Sprint("s", i)
		n.MustMuster("volume", "snapshot", "restore", "--to", name, "db", name)
		n.MustMuster("run", "-d", "--name", name, "--network", "none", "-v", name+":"+e.Dir, e.Image.Name)
		e.In(t, n, name).Check(rows)
		n.MustMuster("rm", "-f", name)
		n.MustMuster("volume", "snapshot", "rm", "db", name)
	}
}
