package data

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
)

func TestBackupContainsAcknowledgedWrites(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(_ context.Context, c *cluster.Cluster) {
		o, open, old := scenario.Operator{Cluster: c}, scenario.WithBackupKey(c), c.Leader()
		last, other := c.Others(old)[0], c.Others(old)[1]
		expectContains := func(file, service string, stale bool) {
			t.Helper()
			st, m := open(file)
			if _, ok := st.ServiceByName(service); !ok || m.Stale != stale || len(st.Secrets().GetRootCaKey()) == 0 {
				c.T().Errorf("%s is missing service %s or the root CA key, or Stale is not %t: %+v", file, service, stale, m)
			}
		}

		// A backup waits for an election to finish. A deposed leader does not take a backup.
		o.Run(old, "service create -d --name first nginx", 0, "")
		c.Isolate(old)
		o.Run(last, "swarm backup -R key.pub during", 0, "Saved cluster")
		expectContains("during", "first", false)
		o.Run(last, "service create -d --name second nginx", 0, "")
		o.Run(old, "swarm backup -R key.pub deposed", 1, "without a quorum, use --stale on a manager")

		// A stale backup also works on a manager that restarted without a quorum. Such a manager has applied no log
		// entries, but has all data on disk.
		c.Crash(other)
		c.Crash(last)
		c.Restart(last)
		o.Run(last, "swarm backup --stale -R key.pub alone", 0, "this backup was not confirmed by a quorum")
		expectContains("alone", "second", true)
		c.Restart(other)
		c.Heal(old)
	})
}

func TestScheduledBackupsSurviveLeaderCrashes(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(_ context.Context, c *cluster.Cluster) {
		open := scenario.WithBackupKey(c)
		until := func(due time.Time) { time.Sleep(time.Until(due)) }
		start := time.Now().Truncate(10 * time.Second).Add(10 * time.Second)
		until(start.Add(time.Second))
		if got := c.Nodes["m2"].Muster(c.T().Context(), "swarm", "backup", "schedule", "set", "-R", "key.pub", "--schedule", "@every 10s", c.WorkDir+"/shared"); got.Status != 0 {
			c.T().Fatalf("%+v", got)
		}
		// One leader dies just before a backup is due, one while recording the backup, and one just after.
		for i, offset := range []time.Duration{-time.Millisecond, 500 * time.Microsecond, time.Second} {
			leader := c.Leader()
			until(start.Add(time.Duration(i+1)*10*time.Second + offset))
			c.Crash(leader)
			c.Leader()
			c.Restart(leader)
		}
		until(start.Add(39 * time.Second))
		files, err := os.ReadDir(filepath.Join(c.WorkDir, "shared"))
		var periods []int
		for _, f := range files {
			_, m := open("shared/" + f.Name())
			periods = append(periods, int(m.CreatedAt.Sub(start)/(10*time.Second)))
		}
		if err != nil || fmt.Sprint(periods) != "[0 1 2 3]" {
			c.T().Fatalf("backups were taken in the periods %v, want one in each: %v", periods, err)
		}
		if b := c.State().Cluster().GetBackups(); b.GetLastSuccess().GetName() != files[3].Name() || b.GetLastFailure() != nil {
			c.T().Errorf("backup status = %v, want the last file as the last success and no failure", b)
		}
	})
}

func TestRootRotationTriggersABackup(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		o, open, dir := scenario.Operator{Cluster: c}, scenario.WithBackupKey(c), filepath.Join(c.WorkDir, "shared")
		lastHasRoot := func() bool {
			st, _ := open("kept/" + c.State().Cluster().GetBackups().GetLastSuccess().GetName())
			return st.Cluster().GetRootRotation() == nil && string(st.Cluster().GetRootCa()) == string(c.State().Cluster().GetRootCa())
		}
		// The destination is a symlink, left dangling to make backups fail.
		link := func(target string) {
			if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(filepath.Join(c.WorkDir, "kept"), 0o700), os.Symlink(target, dir)); err != nil {
				c.T().Fatal(err)
			}
		}
		link("kept")
		scenario.RunOnM1(ctx, c, "swarm backup schedule set -R key.pub --schedule @yearly "+dir, "swarm ca --rotate")
		c.Within(2*time.Second, "a backup with the new root", lastHasRoot)

		link("missing")
		scenario.RunOnM1(ctx, c, "swarm ca --rotate")
		time.Sleep(time.Second)
		o.Run(c.Leader(), "swarm health", 0, "old root")
		o.Run(c.Leader(), "swarm backup schedule show", 0, "old root")
		c.Crash(c.Leader())
		link("kept")
		c.Eventually("the next leader to take the backup", lastHasRoot)
		if out := scenario.SwarmOn(ctx, c, c.Leader(), "backup", "schedule", "show"); strings.Contains(out.Out, "old root") {
			c.T().Errorf("the warning about the old root is still shown: %+v", out)
		}
	})
}
