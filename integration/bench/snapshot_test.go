package bench

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
)

// snapshotInterval is how long pgbench runs between two snapshots.
const snapshotInterval = 3 * time.Second

// BenchmarkSnapshotReflink measures the pauses of 100 snapshots of Postgres on XFS, and keeps all of them.
func BenchmarkSnapshotReflink(b *testing.B) {
	n := startPgbench(b, true, database.BenchSize(b))
	pauses := make([]time.Duration, 100)
	for i := range pauses {
		pauses[i] = snapshotPause(b, n, fmt.Sprint("s", i))
	}
	b.Log(pauses)
	b.ReportMetric(pauses[0].Seconds(), "1st-s")
	b.ReportMetric(pauses[99].Seconds(), "100th-s")
	b.ReportMetric(slices.Max(pauses).Seconds(), "max-s")
	b.ReportMetric(median(pauses).Seconds(), "median-s")
}

// BenchmarkSnapshotCopy compares the pause on ext4 with cp. cp copies the files that changed within one second, from the
// paused container, and does not sync them.
func BenchmarkSnapshotCopy(b *testing.B) {
	n := startPgbench(b, false, database.BenchSize(b))
	shell := func(script string) {
		if _, err := nodes.Output(b.Context(), "sh", "-ec", `cd "$0"; `+script, n.StateDir()); err != nil {
			b.Fatal(err)
		}
	}
	var pauses, copies []time.Duration
	for range 5 {
		pauses = append(pauses, snapshotPause(b, n, "s"))
		n.MustMuster("volume", "snapshot", "rm", "db", "s")

		shell("sync -f .; mkdir plain; sleep 1")
		n.MustMuster("pause", "db")
		copies = append(copies, timed(func() { shell("find volumes/db/_data -type f -cnewer plain -exec cp --parents -t plain {} +") }))
		n.MustMuster("unpause", "db")
		shell("rm -r plain")
	}
	b.Log(pauses, copies)
	b.ReportMetric(median(pauses).Seconds(), "pause-s")
	b.ReportMetric(median(copies).Seconds(), "cp-s")
	b.ReportMetric(median(pauses).Seconds()/median(copies).Seconds(), "ratio")
}

// BenchmarkSnapshotMemory measures the daemon's peak memory during a snapshot on ext4, for two sizes of the database.
func BenchmarkSnapshotMemory(b *testing.B) {
	for _, size := range []int64{database.BenchSize(b) / 10, database.BenchSize(b)} {
		b.Run(fmt.Sprint(size>>20, "MB"), func(b *testing.B) {
			n := startPgbench(b, false, size)
			peak := watchPeak(b, n)
			snapshotPause(b, n, "s")
			b.ReportMetric(peak(), "peak-MB")
		})
	}
}

// startPgbench starts a node with the container and volume "db", which has Postgres under load.
func startPgbench(b *testing.B, xfs bool, size int64) *nodes.Node {
	b.Helper()
	rack := nodes.Build(b, nodes.Config{Nodes: 1, Disk: 8<<30 + 16*size, XFS: xfs})
	rack.Start()
	n, e := rack.Nodes[0], database.Postgres()
	fleet.Of(rack, b).Load(e.Image)
	n.MustMuster("run", "-d", "--name", "db", "--network", "none", "-v", "db:"+e.Dir, e.Image.Name)
	db := e.In(b, n, "db")
	db.FillPgbench(size)
	db.Pgbench()
	return n
}

func snapshotPause(b *testing.B, n *nodes.Node, name string) time.Duration {
	b.Helper()
	time.Sleep(snapshotInterval)
	n.MustMuster("volume", "snapshot", "create", "--name", name, "db")
	out := n.MustMuster("volume", "snapshot", "ls", "--format", `{{if eq .Name "`+name+`"}}{{.Pause}}{{end}}`, "db")
	pause, err := time.ParseDuration(strings.TrimSpace(out))
	if err != nil {
		b.Fatal(err)
	}
	return pause
}
