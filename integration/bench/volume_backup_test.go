package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
)

// BenchmarkVolumeBackup compares the backups of Postgres under pgbench with a snapshot plus restic alone, and the
// restores with restic alone plus a sync. The first backup includes the initialization of the repository.
func BenchmarkVolumeBackup(b *testing.B) {
	n := startBackups(b, database.BenchSize(b))
	shell := func(script string) time.Duration {
		const setup = `cd "$0"; export PATH="$1:$PATH" RESTIC_REPOSITORY="$2/alone" RESTIC_PASSWORD=p RESTIC_CACHE_DIR="$0/cache"; `
		return timed(func() {
			if _, err := nodes.Output(b.Context(), "sh", "-ec", setup+script, n.StateDir(), binDir(), n.Dir); err != nil {
				b.Fatal(err)
			}
		})
	}
	volume := func(args ...string) time.Duration {
		shell("sync -f .")
		return timed(func() { n.MustMuster(append([]string{"volume"}, args...)...) })
	}
	var backups, plainBackups, restores, plainRestores []time.Duration
	for range 4 {
		snapshot := volume("snapshot", "create", "--name", "s", "db")
		volume("snapshot", "rm", "db", "s")
		backups = append(backups, volume("backups", "create", "db"))
		awaitNoRestic(n)
		plainBackups = append(plainBackups, snapshot+shell(`test -d "$RESTIC_REPOSITORY" || restic init; restic backup volumes/db/_data || test $? = 3`))
	}
	for i := range 3 {
		name := fmt.Sprint("copy", i)
		restores = append(restores, volume("backups", "restore", "--to", name, "db"))
		volume("rm", name)
		shell("rm -rf plain; sync -f .")
		plainRestores = append(plainRestores, shell("restic restore latest --sparse --target plain; sync -f ."))
	}
	ratio := func(name string, ours, plain []time.Duration) {
		b.Log(name, ours, plain)
		b.ReportMetric(median(ours).Seconds(), name+"-s")
		b.ReportMetric(median(ours).Seconds()/median(plain).Seconds(), name+"-ratio")
	}
	ratio("first", backups[:1], plainBackups[:1])
	ratio("next", backups[1:], plainBackups[1:])
	ratio("restore", restores, plainRestores)
}

// BenchmarkVolumeBackupMemory samples the memory of the daemon and of restic during a backup and a restore.
func BenchmarkVolumeBackupMemory(b *testing.B) {
	for _, size := range []int64{database.BenchSize(b) / 10, database.BenchSize(b)} {
		b.Run(fmt.Sprint(size>>20, "MB"), func(b *testing.B) {
			n, done := startBackups(b, size), make(chan error, 1)
			go func() {
				err := n.MusterCommand(b.Context(), "volume", "backups", "create", "db").Run()
				if err == nil {
					err = n.MusterCommand(b.Context(), "volume", "backups", "restore", "--to", "copy", "db").Run()
				}
				done <- err
			}()
			var daemon, restic float64
			for len(done) == 0 {
				daemon = max(daemon, residentMB(n, "muster", "daemon"))
				restic = max(restic, residentMB(n, "restic"))
				time.Sleep(50 * time.Millisecond)
			}
			if err := <-done; err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(daemon, "daemon-MB")
			b.ReportMetric(restic, "restic-MB")
		})
	}
}

// residentMB returns the memory of a process, or 0 if it does not run.
func residentMB(n *nodes.Node, name string, args ...string) float64 {
	p, _ := n.Process(name, args...)
	statm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", p.PID))
	var size, resident int
	_, _ = fmt.Sscan(string(statm), &size, &resident)
	return float64(resident*os.Getpagesize()) / (1 << 20)
}

// awaitNoRestic waits for the maintenance that follows a backup, which would slow down the next measurement.
func awaitNoRestic(n *nodes.Node) {
	for seen := time.Now(); time.Since(seen) < time.Second; time.Sleep(100 * time.Millisecond) {
		if _, err := n.Process("restic"); err == nil {
			seen = time.Now()
		}
	}
}

// startBackups is like startPgbench, and makes the node a cluster with a backup destination.
func startBackups(b *testing.B, size int64) *nodes.Node {
	b.Helper()
	n := startPgbench(b, false, size)
	key := filepath.Join(n.Dir, "backup.key")
	n.MustMuster("swarm", "init", "--advertise-addr", n.Addr.String())
	n.MustMuster("swarm", "backup", "keygen", key)
	n.MustMuster("swarm", "backup", "schedule", "set", "-R", key+".pub", "--schedule", "@every 3650d", filepath.Join(n.Dir, "backups"))
	return n
}
