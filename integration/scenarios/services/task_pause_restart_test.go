package services

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// commandsOn returns a function that runs a command line on a node and checks its exit status.
func commandsOn(ctx context.Context, c *cluster.Cluster, n *cluster.Node) func(status int, line string) {
	return func(status int, line string) {
		c.T().Helper()
		if out := n.Muster(ctx, strings.Fields(line)...); out.Status != status {
			c.T().Fatalf("%s: exit status %d, want %d: %s", line, out.Status, status, out.Err)
		}
	}
}

// TestPausedTask checks that a paused task gets no traffic, and survives its health check and a
// daemon restart. After the task is unpaused, its health checks resume, and it exits on its stop signal.
func TestPausedTask(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		run, worker := commandsOn(ctx, c, c.Leader()), c.Nodes["w1"]
		run(0, "service create --name web -p 80:80 --health-cmd check --health-interval 1s --health-retries 1 --sidecar name=proxy,image=envoy nginx")
		id := c.Serving("web")[0].GetId()
		run(0, "pause web web")
		run(1, "exec web hostname")
		c.Crash(worker)
		c.Restart(worker)
		time.Sleep(10 * time.Second)
		if tasks := c.Tasks("web"); len(tasks) != 1 || !tasks[0].GetStatus().GetPaused() || lifecycle.Serving(tasks[0]) {
			c.T().Fatalf("tasks after pausing = %v, want one paused task that is not serving", tasks)
		}
		checks := worker.Runtime.Count("Exec", id)
		run(0, "unpause web")
		c.Eventually("traffic and health checks to resume", func() bool { return len(c.Serving("web")) == 1 && worker.Runtime.Count("Exec", id) > checks+2 })

		run(0, "pause web")
		run(0, "service rm web")
		c.Eventually("the task to stop", func() bool { return len(worker.Runtime.Running()) == 0 })
		if n := worker.Runtime.Count("Kill", ""); n > 0 {
			t.Errorf("%d containers had to be killed", n)
		}
	})
}

// TestRestartOfATask checks that the new task serves before the old one stops, even across leader changes. The
// exception is two tasks that would write to one volume. The test also checks that "exec" works while the cluster has
// no quorum.
func TestRestartOfATask(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		for service, options := range map[string]string{"web": "", "db": "--mount source=data,target=/data"} {
			via := c.Others(c.Leader())[0]
			commandsOn(ctx, c, via)(0, "service create --name "+service+" "+options+" nginx")
			old, done := c.Serving(service)[0], make(chan cluster.Output)
			go func() { done <- via.Muster(ctx, "restart", service) }()
			c.Eventually("the restart to start", func() bool { return c.Service(service).GetRebalance() != nil })
			commandsOn(ctx, c, via)(1, "restart "+service)
			replaceLeader(c)
			if out := <-done; out.Status != 0 {
				c.T().Fatal(out.Err)
			}
			c.Eventually("the old task to exit", func() bool {
				old, _ = c.State().Task(old.GetId())
				return lifecycle.Ended(old.GetStatus().GetState())
			})
			main := func(t *clusterpb.Task) *clusterpb.ContainerStatus { return pod.MainStatus(t.GetStatus()) }
			overlap := main(old).GetFinishedAt().AsTime().Sub(main(c.Serving(service)[0]).GetStartedAt().AsTime())
			if n := len(c.Tasks(service)); n != 2 || (overlap > 0) != (service == "web") {
				t.Errorf("%s has had %d tasks, which overlapped for %s; want 2, overlapping only for web", service, n, overlap)
			}
		}
		last := c.Leader()
		others := c.Others(last)
		for _, n := range others {
			c.Crash(n)
		}
		time.Sleep(2 * time.Second)
		commandsOn(ctx, c, last)(0, "exec web hostname")
		for _, n := range others {
			c.Restart(n)
		}
	})
}

// TestTasksAreFoundAfterAManagerRestart checks commands that arrive before the manager has applied its log.
func TestTasksAreFoundAfterAManagerRestart(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 2, Workers: 1, Mixed: true}, func(ctx context.Context, c *cluster.Cluster) {
		m1 := c.Nodes["m1"]
		run := commandsOn(ctx, c, m1)
		run(0, "service create --name near --constraint node.hostname==m1 nginx")
		run(0, "service create --name far --constraint node.hostname==w1 nginx")
		c.Crash(m1)
		c.Restart(m1)
		run(0, "pause far.1")

		c.Crash(c.Nodes["m2"])
		c.Crash(m1)
		c.Restart(m1)
		run(0, "pause near.1")
		run(1, "pause nothing")
	})
}
