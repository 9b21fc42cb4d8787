package bench

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
)

// BenchmarkBackupTest compares a backup test of Postgres with a restore of the same backup plus the start of a service
// on the restored volume. The ratio must not exceed 1.2.
func BenchmarkBackupTest(b *testing.B) {
	const maxRatio = 1.2
	size, e := database.BenchSize(b), database.Postgres()
	c := fleet.Make(nodes.Build(b, nodes.Config{Nodes: 1, Disk: 8<<30 + 8*size}), b, 1)
	c.Load(e.Image)
	n := c.Nodes[0]
	start := func(name string) {
		n.MustMuster("service", "create", "-d", "--name", name, "--mount", "source="+name+",target="+e.Dir,
			"--health-cmd", "echo 'select 1;' | sql", "--health-start-period", "10m", "--health-start-interval", "200ms", e.Image.Name)
		c.AwaitRunning(name, 1)
	}
	measure := func(f func()) time.Duration {
		awaitNoRestic(n)
		if err := exec.Command("sync", "-f", n.StateDir()).Run(); err != nil {
			b.Fatal(err)
		}
		return timed(f)
	}
	key := filepath.Join(n.Dir, "backup.key")
	n.MustMuster("swarm", "backup", "keygen", key)
	n.MustMuster("swarm", "backup", "schedule", "set", "-R", key+".pub", "--schedule", "@every 3650d", filepath.Join(n.Dir, "backups"))
	start("db")
	e.In(b, n, "db").FillPgbench(size)
	n.MustMuster("volume", "backups", "create", "db")
	n.MustMuster("volume", "update", "--backup-test", "echo 'select count(*) from pgbench_branches;' | sql", "db")
	n.MustMuster("volume", "backups", "test", "db") // waits for the scheduled test

	var tests, restores []time.Duration
	for i := range 3 {
		name := fmt.Sprint("copy", i)
		tests = append(tests, measure(func() { n.MustMuster("volume", "backups", "test", "db") }))
		restores = append(restores, measure(func() {
			n.MustMuster("volume", "backups", "restore", "--to", name, "db")
			start(name)
		}))
		n.MustMuster("service", "scale", name+"=0")
	}
	ratio := median(tests).Seconds() / median(restores).Seconds()
	b.Log(tests, restores)
	b.ReportMetric(median(tests).Seconds(), "test-s")
	b.ReportMetric(ratio, "ratio")
	if ratio > maxRatio {
		b.Errorf("a test takes %.2f times a restore plus a start, want at most %.1f", ratio, maxRatio)
	}
}
