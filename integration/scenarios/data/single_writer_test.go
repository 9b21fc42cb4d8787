package data

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor/executortest"
)

// slowStop is how long the tasks of a writerCluster take to exit.
const slowStop = 8 * time.Second

// writerCluster has two workers. Only w1 is active at first.
type writerCluster struct {
	*cluster.Cluster
	ctx context.Context
	w1  *cluster.Node
}

func withWriterCluster(t *testing.T, f func(c *writerCluster)) {
	t.Helper()
	t.Parallel()
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, all *cluster.Cluster) {
		c := &writerCluster{Cluster: all, ctx: ctx, w1: all.Nodes["w1"]}
		c.WorkDir = t.TempDir()
		c.Script("redis", executortest.Behaviour{StopDelay: slowStop})
		c.run("node update --availability pause w2")
		f(c)
	})
}

func (c *writerCluster) run(line string) cluster.Output {
	c.T().Helper()
	out := c.Nodes["m1"].Muster(c.ctx, strings.Fields(line)...)
	if out.Status != 0 {
		c.T().Fatalf("%s: exit status %d: %s", line, out.Status, out.Err)
	}
	return out
}

func (c *writerCluster) diagnose(service string) string {
	return c.Nodes["m1"].Muster(c.ctx, "service", "why", service).Out
}

// deploy deploys a stack with one service that writes to the volume "data".
func (c *writerCluster) deploy(flags, service, more string) cluster.Output {
	c.T().Helper()
	file := "services:\n  " + service + ": {image: redis, volumes: ['data:/d']" + more + "}\nvolumes: {data: {}}\n"
	if err := os.WriteFile(filepath.Join(c.WorkDir, "s.yml"), []byte(file), 0o600); err != nil {
		c.T().Fatal(err)
	}
	return c.run("stack deploy -c s.yml " + flags + " s")
}

func (c *writerCluster) processes() []string {
	return slices.Concat(c.w1.Runtime.Running(), c.Nodes["w2"].Runtime.Running())
}

// watch fails the test if two processes run simultaneously at any time within d. It returns the process that
// is running at the end.
func (c *writerCluster) watch(d time.Duration) string {
	c.T().Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if running := c.processes(); len(running) > 1 {
			c.T().Fatalf("two writers: %v", running)
		}
	}
	return strings.Join(c.processes(), " ")
}

// loseW1 kills the daemon of w1, whose containers keep running, and waits until w1 is marked down.
func (c *writerCluster) loseW1() {
	c.Crash(c.w1)
	c.Eventually("w1 to be down", func() bool { return lifecycle.Down(scenario.NodeIn(c.State(), c.w1)) })
	time.Sleep(5 * time.Second)
}

const createWriter = "service create -q --name db --mount source=data,target=/d "

func TestReplacementNeverOverlapsWriter(t *testing.T) {
	tests := map[string]func(c *writerCluster){
		"remove and create": func(c *writerCluster) {
			c.run("service rm s_db")
			c.run("service create -d --name db --mount source=s_data,target=/d redis")
		},
		"scale to zero and back": func(c *writerCluster) {
			c.run("service scale -d s_db=0")
			time.Sleep(time.Second)
			c.run("service scale -d s_db=1")
		},
		"rename in a stack": func(c *writerCluster) { c.deploy("--detach=true --prune", "renamed", "") },
		"update while the node is down": func(c *writerCluster) {
			c.loseW1()
			c.run("service update -d --env-add V=2 s_db")
			time.Sleep(time.Second)
			c.Restart(c.w1)
		},
		"remove and create while the node is down": func(c *writerCluster) {
			c.loseW1()
			c.run("service rm s_db")
			c.deploy("--detach=true", "db", "")
			c.Restart(c.w1)
		},
		"drain while the node is down": func(c *writerCluster) {
			c.loseW1()
			c.run("node update --availability drain w1")
			time.Sleep(time.Second)
			c.run("node update --availability active w1")
			c.Restart(c.w1)
		},
	}
	for name, replace := range tests {
		t.Run(name, func(t *testing.T) {
			withWriterCluster(t, func(c *writerCluster) {
				c.deploy("--detach=false", "db", "")
				old := c.watch(time.Second)
				replace(c)
				if now := c.watch(3 * slowStop); now == old || now == "" {
					c.T().Errorf("task %q is running, want a replacement for %s", now, old)
				}
			})
		})
	}
}

func TestWaitForWriterIsExplained(t *testing.T) {
	withWriterCluster(t, func(c *writerCluster) {
		c.run(createWriter + "redis")
		old := c.watch(0)
		c.run("service rm db")
		c.run(createWriter + "-d redis")
		c.watch(slowStop / 2)
		want := "waiting for task db.1." + old + " to stop: it can still write to volume data"
		for _, got := range []string{c.run("service ps --no-trunc db").Out, c.diagnose("db")} {
			if !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
				c.T().Errorf("want %q in:\n%s", want, got)
			}
		}
	})
}

// The storage is reachable from both nodes, so neither worker could detect a second writer on the other node.
func TestDrainStopsSingleWriterFirst(t *testing.T) {
	for name, mount := range map[string]string{
		"bind":        "type=bind,source=/mnt/shared,target=/d",
		"file server": "source=data,target=/d,volume-opt=type=nfs,volume-opt=device=nas:/db",
	} {
		t.Run(name, func(t *testing.T) {
			withWriterCluster(t, func(c *writerCluster) {
				c.run("service create -q --name db --mount " + mount + " redis")
				old := c.watch(0)
				c.run("node update --availability drain w1")
				if now := c.watch(2 * slowStop); now != old {
					c.T().Fatalf("task %q is running, want %s while no other node is available", now, old)
				}
				c.run("node update --availability active w2")
				if now := c.watch(2 * slowStop); now == "" || len(c.w1.Runtime.Running()) > 0 {
					c.T().Errorf("task %q is running, want one on w2", now)
				}
			})
		})
	}
}

func TestReturningNodeKeepsTask(t *testing.T) {
	for name, create := range map[string]string{
		"volume":           createWriter + "redis",
		"exclusive volume": "service create -q --name db --mount source=alone,target=/d redis",
		"only node":        "service create -q --name db redis",
		"global":           createWriter + "--mode global redis",
		"job":              createWriter + "-d --mode replicated-job redis",
	} {
		t.Run(name, func(t *testing.T) {
			withWriterCluster(t, func(c *writerCluster) {
				c.run("volume create --sharing none alone")
				c.run(create)
				old := c.watch(time.Second)
				for range 2 {
					c.loseW1()
					c.run("service update -d --label-add a=b db")
					if reason := c.diagnose("db"); strings.HasPrefix(reason, "ok") || name != "global" && strings.Contains(reason, "1/1") {
						c.T().Errorf("while the node is down: %s", reason)
					}
					c.Restart(c.w1)
					if now := c.watch(2 * slowStop); now != old || len(c.Tasks("db")) != 1 || len(c.Serving("db")) != 1 {
						c.T().Fatalf("task %q is running and the service has %d tasks, want only %s", now, len(c.Tasks("db")), old)
					}
				}
			})
		})
	}
}

func TestTaskOfDownNodeIsReplacedOnceAnotherNodeFits(t *testing.T) {
	withWriterCluster(t, func(c *writerCluster) {
		c.run("service create -q --name web redis")
		c.loseW1()
		c.run("node update --availability active w2")
		c.Within(time.Second, "a task on w2", func() bool { return len(c.Nodes["w2"].Runtime.Running()) == 1 })
		c.Within(5*time.Second, "that task to serve", func() bool { return len(scenario.ServingTaskIDs(c.Cluster, "web", c.Nodes["w2"])) == 1 })
		c.Restart(c.w1)
		c.Within(2*slowStop, "the old task to stop", func() bool { return len(c.w1.Runtime.Running()) == 0 })
		if n := len(c.Serving("web")); n != 1 {
			c.T().Errorf("%d tasks serve, want 1", n)
		}
	})
}

// A task that died with its node is replaced whatever its restart policy is.
func TestRebootedNodeGetsReplacement(t *testing.T) {
	withWriterCluster(t, func(c *writerCluster) {
		c.run(createWriter + "--restart-condition none redis")
		old := c.watch(0)
		c.loseW1()
		c.w1.Runtime.Reboot()
		c.Restart(c.w1)
		if now := c.watch(2 * time.Second); now == old || now == "" {
			c.T().Errorf("task %q is running, want a replacement for %s", now, old)
		}
	})
}

func TestOverlappingUpdateWarns(t *testing.T) {
	withWriterCluster(t, func(c *writerCluster) {
		warns := func(out cluster.Output, want ...string) {
			c.T().Helper()
			for _, text := range want {
				if !strings.Contains(out.Err, text) {
					c.T().Errorf("want %q in the warnings: %s", text, out.Err)
				}
			}
		}
		warns(c.run(createWriter+"--update-order start-first redis"), "volume data", "stop-first")
		warns(c.run("service update -d --force db"), "volume data", "stop-first")
		c.Within(time.Second, "the requested overlap", func() bool { return len(c.processes()) == 2 })
		warns(c.deploy("--detach=true", "db", ", deploy: {update_config: {order: start-first}}"), "volume s_data", "stop-first")
		warns(c.deploy("--detach=true", "renamed", ""), "s_db", "volume s_data", "--prune")
	})
}
