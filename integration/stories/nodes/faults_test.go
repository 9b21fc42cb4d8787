package nodes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestPartitionsAndLeaders partitions a worker, then the leader.
func TestPartitionsAndLeaders(t *testing.T) {
	t.Parallel()
	c := fleet.Start(t, 4, 3)
	first, worker := c.Nodes[0], c.Nodes[3]
	c.Load(pack.Busybox("busybox:latest"))
	bare := worker.Inventory()
	first.MustMuster("service", "create", "-q", "--replicas", "4", "--name", "idle", "--stop-grace-period", "1s", "busybox:latest", "sleep", "1000000")

	t.Run("a partitioned worker's task is replaced and the stale one stopped on return", func(t *testing.T) {
		before := c.Running(first, "idle")
		worker.Isolate()
		c.AwaitRunning("idle", 4, worker)
		if stale := c.PIDs("sleep 1000000")[worker.Name]; len(stale) != 1 {
			t.Errorf("the isolated worker runs %d tasks, want 1: it must keep its task until a manager confirms the replacement", len(stale))
		}
		for _, was := range before {
			if was.Node != worker.Name && !slices.Contains(fleet.IDs(c.Running(first, "idle")), was.ID) {
				t.Errorf("task %s on %s was stopped or replaced", was.Name, was.Node)
			}
		}
		worker.Heal()
		c.AwaitReady(4)
		c.Eventually("the stale task to be removed", 30*time.Second, func() error {
			if left := worker.Inventory().Minus(bare).OfTasks(); len(left) > 0 {
				return fmt.Errorf("the worker still has:\n%s", left)
			}
			return nil
		})
	})

	t.Run("commands succeed after the leader is lost", func(t *testing.T) {
		leader := story.LeaderOf(t, c)
		others := slices.DeleteFunc(slices.Clone(c.Nodes[:3]), func(n *nodes.Node) bool { return n == leader })
		leader.KillDaemon()
		start := time.Now()
		others[0].MustMuster("service", "scale", "-d", "idle=6")
		t.Logf("the first write after the leader was killed took %s", time.Since(start).Round(time.Millisecond))
		c.Eventually("six tasks", fleet.Converge, func() error {
			if have := c.Running(others[0], "idle"); len(have) != 6 {
				return fmt.Errorf("%d tasks are running", len(have))
			}
			return nil
		})
		leader.Start()
		c.AwaitReady(4)
		c.AwaitRunning("idle", 6)
	})

	t.Run("without a majority a write fails in time and changes nothing", func(t *testing.T) {
		c.Split(c.Nodes[1], c.Nodes[2])
		res := first.Muster("service", "scale", "-d", "idle=7")
		if res.Exit == 0 {
			t.Error("a manager without quorum accepted a write")
		}
		if !strings.Contains(res.Stderr, "leader") {
			t.Errorf("the error does not mention the leader: %s", res.Stderr)
		}
		for _, n := range c.Nodes[1:3] {
			n.Heal()
		}
		c.AwaitReady(4)
		c.AwaitRunning("idle", 6)
	})
}
