package nodes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor/executortest"
)

const (
	slowStart = 25 * time.Second
	// settleTime is longer than any replacement or hold-down in these tests.
	settleTime = 3 * time.Minute
)

// slowApp is a cluster with the service "app", whose tasks need slowStart to start.
type slowApp struct {
	*cluster.Cluster
	ctx context.Context
	// task is the first task of the service, and home is its node.
	task *clusterpb.Task
	home *cluster.Node
}

// withSlowApp creates the service with additional flags, on a cluster whose managers run no tasks.
func withSlowApp(t *testing.T, cfg cluster.Config, flags string, f func(a *slowApp)) {
	t.Helper()
	t.Parallel()
	cluster.Run(t, cfg, func(ctx context.Context, c *cluster.Cluster) {
		a := &slowApp{Cluster: c, ctx: ctx}
		for _, image := range []string{"slow:1", "slow:2"} {
			c.Script(image, scenario.StartsAfter(slowStart))
		}
		a.run("service create -q --name app -p 8080:80 " + flags + " slow:1")
		a.task = c.Serving("app")[0]
		a.home = c.Node(a.task.GetNodeId())
		f(a)
	})
}

var threeWorkers = cluster.Config{Managers: 1, Workers: 3}

func (a *slowApp) run(line string) { scenario.RunOnM1(a.ctx, a.Cluster, line) }

func (a *slowApp) isDown(n *cluster.Node) bool { return lifecycle.Down(scenario.NodeIn(a.State(), n)) }

// unplug isolates a node until it is marked down, and for two more seconds.
func (a *slowApp) unplug(n *cluster.Node) {
	a.T().Helper()
	a.Isolate(n)
	a.Within(5*time.Second, n.Name+" to be down", func() bool { return a.isDown(n) })
	time.Sleep(2 * time.Second)
}

// plugIn reconnects a node and waits until it has registered.
func (a *slowApp) plugIn(n *cluster.Node) {
	a.T().Helper()
	a.Heal(n)
	a.Within(10*time.Second, n.Name+" to return", func() bool { return !a.isDown(n) })
}

func (a *slowApp) wanted() []*clusterpb.Task {
	return slices.DeleteFunc(a.Tasks("app"), func(t *clusterpb.Task) bool { return !lifecycle.Wanted(t) })
}

// successor returns the newest task, which must be starting.
func (a *slowApp) successor() *clusterpb.Task {
	a.T().Helper()
	t := slices.MinFunc(a.wanted(), lifecycle.NewestFirst)
	if t.GetStatus().GetState() != lifecycle.Starting {
		a.T().Fatalf("no replacement is starting: %s", cluster.Line(t))
	}
	return t
}

// checkServes checks for settleTime that the published port leads to a running container.
func (a *slowApp) checkServes() {
	a.T().Helper()
	time.Sleep(time.Second)
	runs := func(t *clusterpb.Task) bool {
		return slices.Contains(a.Node(t.GetNodeId()).Runtime.Running(), t.GetId())
	}
	for start := time.Now(); time.Since(start) < settleTime; time.Sleep(250 * time.Millisecond) {
		if len(cluster.Endpoints(a.Leader(), 8080)) == 0 || !slices.ContainsFunc(a.Serving("app"), runs) {
			a.T().Fatalf("no task serves %s after the repair", time.Since(start))
		}
	}
}

// checkOnly checks that the given tasks serve, and that no other task should run.
func (a *slowApp) checkOnly(tasks ...*clusterpb.Task) {
	a.T().Helper()
	want := scenario.IDs(tasks)
	if wanted, serving := scenario.IDs(a.wanted()), scenario.IDs(a.Serving("app")); !slices.Equal(wanted, want) || !slices.Equal(serving, want) {
		a.T().Errorf("%q should run and %q serve, want only %q", wanted, serving, want)
	}
}

func TestTaskOutlivesShortFault(t *testing.T) {
	for _, flags := range []string{"", "--update-order stop-first", "--update-order start-first", "-p mode=host,published=90,target=90", "--restart-condition none"} {
		for _, length := range []time.Duration{0, 15 * time.Second} {
			t.Run(fmt.Sprint(flags, " ", length), func(t *testing.T) {
				withSlowApp(t, threeWorkers, flags, func(a *slowApp) {
					a.unplug(a.home)
					a.successor()
					time.Sleep(length)
					a.plugIn(a.home)
					a.checkServes()
					a.checkOnly(a.task)
					if n := len(a.Tasks("app")); n != 1 {
						a.T().Errorf("the service has %d tasks, want no trace of the replacement", n)
					}
				})
			})
		}
	}
}

func TestReplacementStaysIfItServesFirst(t *testing.T) {
	withSlowApp(t, threeWorkers, "", func(a *slowApp) {
		a.unplug(a.home)
		next := a.successor()
		time.Sleep(slowStart)
		a.checkOnly(next)
		a.plugIn(a.home)
		a.checkServes()
		a.checkOnly(next)
		if left := a.home.Runtime.Running(); len(left) > 0 {
			a.T().Errorf("the returned node still runs %q", left)
		}
	})
}

func TestReplacementStaysAfterReboot(t *testing.T) {
	for _, flags := range []string{"", "--restart-condition none"} {
		t.Run(flags, func(t *testing.T) {
			withSlowApp(t, threeWorkers, flags, func(a *slowApp) {
				a.PowerOff(a.home)
				time.Sleep(15 * time.Second)
				next := a.successor()
				a.Restart(a.home)
				time.Sleep(settleTime)
				a.checkOnly(next)
			})
		})
	}
}

func TestTaskOutlivesFailingReplacements(t *testing.T) {
	withSlowApp(t, threeWorkers, "", func(a *slowApp) {
		a.Script("slow:1", executortest.Behaviour{StartErr: errors.New("exec format error")})
		before := scenario.ContainerStarts(a.Cluster)
		a.unplug(a.home)
		created := make(map[string]bool)
		for range 600 {
			time.Sleep(100 * time.Millisecond)
			for _, t := range a.Tasks("app") {
				created[t.GetId()] = true
			}
		}
		if attempts := max(len(created), scenario.ContainerStarts(a.Cluster)-before); attempts < 3 || attempts > 15 {
			a.T().Errorf("%d attempts in a minute, want retries with a backoff", attempts)
		}
		a.plugIn(a.home)
		a.checkServes()
		a.checkOnly(a.task)
		a.run("service wait app")
	})
}

func TestBothNodesOfASlotReturn(t *testing.T) {
	for name, homeFirst := range map[string]bool{"the first node first": true, "the second node first": false} {
		t.Run(name, func(t *testing.T) {
			withSlowApp(t, cluster.Config{Managers: 1, Workers: 3}, "", func(a *slowApp) {
				a.unplug(a.home)
				second := a.successor()
				time.Sleep(15 * time.Second)
				a.unplug(a.Node(second.GetNodeId()))
				time.Sleep(5 * time.Second) // the second task finishes its start unseen
				a.successor()
				order := []*clusterpb.Task{second, a.task}
				if homeFirst {
					slices.Reverse(order)
				}
				for _, t := range order {
					a.plugIn(a.Node(t.GetNodeId()))
					a.checkServes()
					a.checkOnly(order[0])
				}
			})
		})
	}
}

func TestChangesDuringShortFault(t *testing.T) {
	for name, tt := range map[string]struct {
		flags    string
		commands []string
		stays    bool
	}{
		"update":             {commands: []string{"service update -d --image slow:2 app"}},
		"start-first update": {flags: "--update-order start-first", commands: []string{"service update -d --image slow:2 app"}},
		"rollback":           {commands: []string{"service update -d --image slow:2 app", "service rollback -d app"}, stays: true},
		"scale up and down":  {commands: []string{"service scale -d app=2", "service scale -d app=1"}, stays: true},
		"drain":              {commands: []string{"node update --availability drain HOME"}},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowApp(t, threeWorkers, tt.flags, func(a *slowApp) {
				a.unplug(a.home)
				for _, line := range tt.commands {
					a.run(strings.ReplaceAll(line, "HOME", a.home.Name))
					time.Sleep(time.Second)
				}
				a.plugIn(a.home)
				a.checkServes()
				a.run("service wait app")
				left := a.wanted()[0]
				a.checkOnly(left)
				if stayed := left.GetId() == a.task.GetId(); stayed != tt.stays {
					a.T().Errorf("the first task has stayed: %t, want %t", stayed, tt.stays)
				}
			})
		})
	}
}

// The replacement has no node until after the return, and must still start before the drained task stops.
func TestDrainOfReturnedNodeStartsFirst(t *testing.T) {
	withSlowApp(t, cluster.Config{Managers: 1, Workers: 1}, "", func(a *slowApp) {
		a.unplug(a.home)
		a.run("node update --availability drain w1")
		a.plugIn(a.home)
		a.run("node update --availability active m1")
		a.checkServes()
		if left := a.wanted(); len(left) != 1 || left[0].GetNodeId() == a.home.ID {
			a.T().Errorf("%v should run, want one task on m1", left)
		}
	})
}

func TestCanaryAndItsTaskOnDownNode(t *testing.T) {
	withSlowApp(t, cluster.Config{Managers: 1, Workers: 1}, "--update-canary 1 --update-promote manual", func(a *slowApp) {
		a.run("service update -d --image slow:2 app")
		time.Sleep(2 * slowStart)
		a.run("node update --availability active m1")
		a.unplug(a.home)
		a.plugIn(a.home)
		a.checkServes()
		if left := a.wanted(); len(left) != 2 || left[0].GetId() != a.task.GetId() || !left[1].GetCanary() {
			a.T().Errorf("%v should run, want the first task and a canary", left)
		}
	})
}

func TestLeaderChangesWhileSlotHasTwoTasks(t *testing.T) {
	withSlowApp(t, cluster.Config{Managers: 3, Workers: 2}, "", func(a *slowApp) {
		a.unplug(a.home)
		a.successor()
		a.TransferLeadership(a.ctx)
		a.plugIn(a.home)
		a.TransferLeadership(a.ctx)
		a.checkServes()
		a.checkOnly(a.task)
	})
}

func TestFlappingNode(t *testing.T) {
	for name, tt := range map[string]struct {
		down, up time.Duration
		stays    bool
	}{
		"mostly up":   {down: 5 * time.Second, up: 30 * time.Second, stays: true},
		"mostly down": {down: 12 * time.Second, up: 8 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowApp(t, threeWorkers, "", func(a *slowApp) {
				for range 10 {
					a.Isolate(a.home)
					time.Sleep(tt.down)
					if n := len(a.Tasks("app")); n > 2 {
						a.T().Fatalf("the slot has %d tasks", n)
					}
					a.Heal(a.home)
					time.Sleep(tt.up)
				}
				left := a.wanted()[0]
				a.checkOnly(left)
				if stayed := left.GetId() == a.task.GetId(); stayed != tt.stays {
					a.T().Errorf("the first task has stayed: %t, want %t", stayed, tt.stays)
				}
			})
		})
	}
}

func TestUnpluggedManagerMovesNoTasks(t *testing.T) {
	for _, length := range []time.Duration{8 * time.Second, 20 * time.Second, time.Minute} {
		t.Run(length.String(), func(t *testing.T) {
			withSlowApp(t, cluster.Config{Managers: 1, Workers: 2}, "--replicas 2", func(a *slowApp) {
				m1, w1, w2 := a.Nodes["m1"], a.Nodes["w1"], a.Nodes["w2"]
				before := a.Serving("app")
				a.Isolate(m1)
				time.Sleep(length)
				if want := length > 15*time.Second; a.isDown(w1) != want || a.isDown(w2) != want {
					a.T().Errorf("down: w1 %t and w2 %t, want %t", a.isDown(w1), a.isDown(w2), want)
				}
				a.Isolate(w2)
				a.Heal(m1)
				a.plugIn(w1)
				time.Sleep(time.Second)
				a.plugIn(w2)
				a.checkServes()
				a.checkOnly(before...)
				for s := range a.History() {
					for t := range s.TasksOf(a.task.GetServiceId()) {
						if t.GetPredecessor() != "" && t.GetDesired() == lifecycle.Running {
							a.T().Fatalf("a replacement was started: %s", cluster.Line(t))
						}
					}
				}
			})
		})
	}
}

func TestTasksOfDeadWorkersAreReplaced(t *testing.T) {
	for workers, limit := range map[int]time.Duration{1: 3 * time.Second, 2: 15 * time.Second} {
		t.Run(fmt.Sprint(workers, " workers"), func(t *testing.T) {
			withSlowApp(t, cluster.Config{Managers: 1, Workers: workers}, "", func(a *slowApp) {
				a.run("node update --availability active m1")
				for i := range workers {
					a.PowerOff(a.Nodes[fmt.Sprint("w", i+1)])
				}
				time.Sleep(limit + 500*time.Millisecond)
				if left := cluster.Endpoints(a.Nodes["m1"], 8080); len(left) > 0 {
					a.T().Errorf("%v still gets connections", left)
				}
				next := a.successor()
				time.Sleep(slowStart)
				a.checkOnly(next)
			})
		})
	}
}
