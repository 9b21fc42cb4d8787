package nodes

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestStalledNodeIsNotMarkedDown checks that a stalled node is not marked Down, and so keeps its tasks. It covers two
// stalls: containerd hangs during a leader change, and the disk hangs while tasks are assigned.
func TestStalledNodeIsNotMarkedDown(t *testing.T) {
	t.Parallel()
	c := fleet.Make(nodes.Build(t, nodes.Config{Nodes: 4, Disk: 1 << 30}), t, 3)
	first, worker := c.Nodes[0], c.Nodes[3]
	c.Load(pack.Busybox("busybox:latest"))
	first.MustMuster("service", "create", "-q", "--replicas", "4", "--name", "idle", "--stop-grace-period", "1s", "busybox:latest", "sleep", "1000000")

	// expectAlive fails the test if the worker is marked Down within three times the detection time.
	expectAlive := func(t *testing.T, by *nodes.Node, before []fleet.Task) {
		t.Helper()
		start := time.Now()
		c.Eventually("the node to stay up for 20s", time.Minute, func() error {
			r := by.Muster("node", "ls", "--format", "{{.Hostname}} {{.Status}}")
			switch {
			case strings.Contains(r.Stdout, worker.Name+" Down"):
				t.Fatalf("after %s:\n%s", time.Since(start), r.Stdout)
			case time.Since(start) < 20*time.Second:
				return errors.New("the node has been up for less than 20s")
			}
			return nil
		})
		now := fleet.IDs(c.Running(by, "idle"))
		for _, task := range before {
			if task.Node == worker.Name && !slices.Contains(now, task.ID) {
				t.Errorf("task %s is no longer running on the worker", task.Name)
			}
		}
	}

	t.Run("containerd hangs and the leader is killed", func(t *testing.T) {
		before := c.Running(first, "idle")
		containerd, err := worker.Process("containerd")
		if err != nil {
			t.Fatal(err)
		}
		leader := story.LeaderOf(t, c)
		other := c.Nodes[(slices.Index(c.Nodes, leader)+1)%3]
		if err := unix.Kill(containerd.PID, unix.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		leader.KillDaemon()
		expectAlive(t, other, before)
		if err := unix.Kill(containerd.PID, unix.SIGCONT); err != nil {
			t.Fatal(err)
		}
		leader.Start()
		c.AwaitReady(4)
	})

	t.Run("the disk hangs while a service is scaled", func(t *testing.T) {
		before := c.Running(first, "idle")
		if err := worker.Disk.Freeze(); err != nil {
			t.Fatal(err)
		}
		first.MustMuster("service", "scale", "-d", "idle=8")
		expectAlive(t, first, before)
		if err := worker.Disk.Thaw(); err != nil {
			t.Fatal(err)
		}
		c.AwaitRunning("idle", 8)
		c.Eventually("exactly one process per task", fleet.Converge, func() error {
			if n := len(slices.Concat(slices.Collect(maps.Values(c.PIDs("sleep 1000000")))...)); n != 8 {
				return fmt.Errorf("%d processes are running, want 8", n)
			}
			return nil
		})
	})
}
