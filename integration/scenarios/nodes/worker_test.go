package nodes

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

// runSixReplicas runs six replicas on w1, w2 and w3 and returns the tasks on w1 and those
// elsewhere.
func runSixReplicas(c *cluster.Cluster) (here, elsewhere []string) {
	c.CreateService("web", 6)
	c.Eventually("six tasks", func() bool { return len(c.Serving("web")) == 6 })
	here = scenario.ServingTaskIDs(c, "web", c.Nodes["w1"])
	for _, id := range scenario.IDs(c.Serving("web")) {
		if !slices.Contains(here, id) {
			elsewhere = append(elsewhere, id)
		}
	}
	return here, elsewhere
}

// TestTasksOfLostNodeAreReplaced powers a host off.
func TestTasksOfLostNodeAreReplaced(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(_ context.Context, c *cluster.Cluster) {
		_, elsewhere := runSixReplicas(c)
		time.Sleep(time.Minute)
		w1 := c.Nodes["w1"]
		c.PowerOff(w1)
		took := c.Within(scenario.LossTime, "six tasks elsewhere", func() bool {
			return len(c.Serving("web")) == 6 && len(scenario.ServingTaskIDs(c, "web", w1)) == 0
		})
		t.Logf("replaced after %v", took)
		if !scenario.ContainsAll(scenario.IDs(c.Serving("web")), elsewhere...) {
			t.Error("tasks of other nodes were restarted")
		}
		starts := scenario.ContainerStarts(c)
		c.Restart(w1)
		time.Sleep(time.Minute)
		if got := scenario.ContainerStarts(c); got != starts {
			t.Errorf("%d containers were started when the node came back", got-starts)
		}
		if list := w1.Runtime.Running(); len(list) != 0 {
			t.Errorf("tasks %v are still running on the node that came back", list)
		}
	})
}

// TestPartitionedNode checks that a node keeps its tasks while it is unreachable. Once it reconnects, it must stop the
// tasks that were replaced in the meantime.
func TestPartitionedNode(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(_ context.Context, c *cluster.Cluster) {
		here, elsewhere := runSixReplicas(c)
		time.Sleep(time.Minute)
		w1 := c.Nodes["w1"]
		c.Isolate(w1)
		c.Within(scenario.LossTime, "six tasks elsewhere", func() bool {
			return len(c.Serving("web")) == 6 && len(scenario.ServingTaskIDs(c, "web", w1)) == 0
		})
		time.Sleep(10 * time.Minute)
		if diff := cmp.Diff(here, w1.Runtime.Running()); diff != "" {
			t.Errorf("tasks that the partitioned node runs (-want +got):\n%s", diff)
		}
		now := scenario.IDs(c.Serving("web"))
		if !scenario.ContainsAll(now, elsewhere...) {
			t.Error("tasks of other nodes were restarted")
		}
		c.Heal()
		c.Within(30*time.Second, "the stale tasks to stop", func() bool { return len(w1.Runtime.Running()) == 0 })
		time.Sleep(time.Minute)
		if diff := cmp.Diff(now, scenario.IDs(c.Serving("web"))); diff != "" {
			t.Errorf("tasks after the node came back (-want +got):\n%s", diff)
		}
	})
}

// TestShortPartition checks that a node that reconnects within its lease keeps its tasks.
func TestShortPartition(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(_ context.Context, c *cluster.Cluster) {
		runSixReplicas(c)
		before := scenario.IDs(c.Serving("web"))
		for _, n := range c.Nodes {
			time.Sleep(10 * time.Second)
			c.Isolate(n)
			time.Sleep(1800 * time.Millisecond)
			c.Heal()
		}
		time.Sleep(time.Minute)
		if diff := cmp.Diff(before, scenario.IDs(c.Serving("web"))); diff != "" {
			t.Errorf("tasks after short partitions of every node (-want +got):\n%s", diff)
		}
	})
}

// TestDaemonRestartKeepsTasks restarts every daemon, after a kill or a graceful stop.
func TestDaemonRestartKeepsTasks(t *testing.T) {
	stops := map[string]func(*cluster.Cluster, *cluster.Node){
		"killed":  (*cluster.Cluster).Crash,
		"stopped": (*cluster.Cluster).StopGracefully,
	}
	for name, stop := range stops {
		t.Run(name, func(t *testing.T) {
			cluster.Run(t, cluster.Config{Managers: 3, Workers: 3, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
				c.CreateService("web", 12)
				c.Eventually("twelve tasks", func() bool { return len(c.Serving("web")) == 12 })
				before, starts := scenario.IDs(c.Serving("web")), scenario.ContainerStarts(c)
				for _, n := range c.Nodes {
					time.Sleep(20 * time.Second)
					stop(c, n)
					time.Sleep(1500 * time.Millisecond)
					c.Restart(n)
				}
				time.Sleep(time.Minute)
				if diff := cmp.Diff(before, scenario.IDs(c.Serving("web"))); diff != "" {
					t.Errorf("tasks after the restarts (-want +got):\n%s", diff)
				}
				if got := scenario.ContainerStarts(c); got != starts {
					t.Errorf("%d containers were started", got-starts)
				}
			})
		})
	}
}

// TestGracefulStopGetsGracePeriod checks that a daemon that disconnected gracefully may be down for
// longer than a lease.
func TestGracefulStopGetsGracePeriod(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(ctx context.Context, c *cluster.Cluster) {
		runSixReplicas(c)
		before := scenario.IDs(c.Serving("web"))
		w1 := c.Nodes["w1"]
		c.StopGracefully(w1)
		time.Sleep(20 * time.Second)
		c.TransferLeadership(ctx) // the next leader honors the grace period
		time.Sleep(5 * time.Second)
		c.Restart(w1)
		time.Sleep(time.Minute)
		if diff := cmp.Diff(before, scenario.IDs(c.Serving("web"))); diff != "" {
			t.Errorf("tasks after an announced stop of 25 s (-want +got):\n%s", diff)
		}
		c.StopGracefully(w1)
		c.Within(31*time.Second, "the tasks to be replaced", func() bool {
			return len(c.Serving("web")) == 6 && len(scenario.ServingTaskIDs(c, "web", w1)) == 0
		})
	})
}

// TestGracefulStopOfLeaderGetsGracePeriod checks that no task moves during a graceful stop of 20 s, even if the leader
// and another node stop concurrently.
func TestGracefulStopOfLeaderGetsGracePeriod(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1, Mixed: true}, func(_ context.Context, c *cluster.Cluster) {
		c.CreateService("web", 8)
		c.Eventually("eight tasks", func() bool { return len(c.Serving("web")) == 8 })
		before, starts := scenario.IDs(c.Serving("web")), scenario.ContainerStarts(c)
		for range 3 {
			var stopped sync.WaitGroup
			away := []*cluster.Node{c.Leader(), c.Nodes["w1"]}
			for _, n := range away {
				stopped.Go(func() { c.StopGracefully(n) })
			}
			stopped.Wait()
			time.Sleep(20 * time.Second)
			for _, n := range away {
				c.Restart(n)
			}
			time.Sleep(20 * time.Second)
		}
		if diff := cmp.Diff(before, scenario.IDs(c.Serving("web"))); diff != "" {
			t.Errorf("tasks after announced stops of leaders (-want +got):\n%s", diff)
		}
		if got := scenario.ContainerStarts(c); got != starts {
			t.Errorf("%d containers were started", got-starts)
		}
	})
}

// TestPlannedRestartKeepsTasksBoundToAnAddress checks that a node keeps its address during a short
// restart.
func TestPlannedRestartKeepsTasksBoundToAnAddress(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(_ context.Context, c *cluster.Cluster) {
		w1 := c.Nodes["w1"]
		host, _, _ := strings.Cut(w1.ControlAddr(), ":")
		c.CreateService("web", 2, func(s *clusterpb.ServiceSpec) {
			s.Task.Placement = &clusterpb.Placement{Constraints: []string{"node.ip==" + host}}
		})
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
		before := scenario.IDs(c.Serving("web"))
		c.StopGracefully(w1)
		time.Sleep(10 * time.Second)
		c.Restart(w1)
		time.Sleep(time.Minute)
		if diff := cmp.Diff(before, scenario.IDs(c.Serving("web"))); diff != "" {
			t.Errorf("tasks after a planned restart (-want +got):\n%s", diff)
		}
	})
}

// TestTaskEndsWhileItsDaemonIsDown checks that the exit status is reported afterwards and that the
// restart policy replaces the task.
func TestTaskEndsWhileItsDaemonIsDown(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1)
		c.Eventually("a task", func() bool { return len(c.Serving("web")) == 1 })
		w1, first := c.Nodes["w1"], c.Serving("web")[0].GetId()
		c.Crash(w1)
		w1.Runtime.End(first, scenario.Exit(3))
		time.Sleep(time.Second)
		c.Restart(w1)
		c.Eventually("a replacement", func() bool {
			s := c.Serving("web")
			return len(s) == 1 && s[0].GetId() != first
		})
		old, ok := c.State().Task(first)
		if !ok || old.GetStatus().GetState() != lifecycle.Failed || pod.MainStatus(old.GetStatus()).GetExitCode() != 3 {
			t.Errorf("the first task is %v, want failed with exit code 3", cluster.Line(old))
		}
	})
}

// TestCrashLoopBacksOff checks that the restart delay keeps growing across leader changes.
func TestCrashLoopBacksOff(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(_ context.Context, c *cluster.Cluster) {
		c.Script("v1", executortest.Behaviour{ExitAfter: 100 * time.Millisecond, Exit: scenario.Exit(1)})
		c.CreateService("web", 1)
		for range 6 {
			time.Sleep(100 * time.Second)
			leader := c.Leader()
			c.Crash(leader)
			time.Sleep(2 * time.Second)
			c.Restart(leader)
		}
		var at []time.Time
		for _, n := range c.Nodes {
			for _, call := range n.Runtime.Calls() {
				if call.Method == "Start" {
					at = append(at, call.At)
				}
			}
		}
		slices.SortFunc(at, time.Time.Compare)
		// 5 s, 10 s, 20 s, … 5 min: seven starts in the first ten minutes.
		if len(at) < 6 || len(at) > 8 {
			t.Fatalf("%d starts in ten minutes: %v", len(at), at)
		}
		for i := 2; i < len(at); i++ {
			before, now := at[i-1].Sub(at[i-2]), at[i].Sub(at[i-1])
			if now < before*3/2 {
				t.Errorf("start %d was delayed by %v, want at least 1.5 times the previous delay of %v", i, now, before)
			}
		}
	})
}

// TestRemovedServiceLeavesNothing removes a service while its tasks are in various states.
func TestRemovedServiceLeavesNothing(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("v1", executortest.Behaviour{PrepareDelay: time.Second, StartDelay: time.Second, StopDelay: 2 * time.Second})
		for _, after := range []time.Duration{0, 500 * time.Millisecond, 1500 * time.Millisecond, 5 * time.Second} {
			c.CreateService("web", 5, func(s *clusterpb.ServiceSpec) {
				s.Ports = []*clusterpb.Port{{Protocol: clusterpb.Port_PROTOCOL_TCP, Target: 80, Published: 8111, Mode: clusterpb.Port_MODE_INGRESS}}
			})
			time.Sleep(after)
			scenario.Remove(ctx, t, c, "web")
			c.Within(30*time.Second, "every task to be gone", func() bool {
				for range c.State().Tasks() {
					return false
				}
				return true
			})
			for _, n := range c.Nodes {
				if left, _ := n.Runtime.List(ctx); len(left) != 0 {
					t.Errorf("%s still has %v", n.Name, left)
				}
			}
		}
	})
}

// TestGossipPortTaken checks that the node still works, and reports the error until gossip starts.
func TestGossipPortTaken(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		w1 := c.Nodes["w1"]
		c.Crash(w1)
		w1.GossipPortTaken.Store(true)
		c.Restart(w1)
		message := func() string {
			n, _ := c.State().Node(w1.ID)
			return n.GetStatus().GetMessage()
		}
		c.Eventually("the node to report the gossip error", func() bool { return strings.Contains(message(), "gossip: listen for gossip: address already in use") })
		c.CreateService("web", 2)
		c.Eventually("two tasks", func() bool { return len(c.Serving("web")) == 2 })
		doctor := w1.Muster(ctx, "node", "doctor")
		if doctor.Status != 1 || !strings.Contains(doctor.Out, message()+"\n  warning [gossip-failed] since") || !strings.Contains(message(), "--gossip-port") {
			t.Errorf("node doctor: %+v, want %q and the flag", doctor, message())
		}
		time.Sleep(5 * time.Minute)
		if later := w1.Muster(ctx, "node", "doctor"); strings.Split(later.Out, "applied")[0] != strings.Split(doctor.Out, "applied")[0] {
			t.Errorf("retries changed the finding from %q to %q", doctor.Out, later.Out)
		}
		w1.GossipPortTaken.Store(false)
		c.Within(16*time.Second, "the node to clear its status message", func() bool { return message() == "" })
	})
}

// TestDoctorReportsIsolation checks the findings that a node cannot send to the managers.
func TestDoctorReportsIsolation(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 2, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		codes := map[string]string{"m1": "[no-quorum]", "w1": "[node-disconnected]"}
		c.Crash(c.Nodes["m2"])
		time.Sleep(15 * time.Second)
		for name, code := range codes {
			if r := c.Nodes[name].Muster(ctx, "node", "doctor"); r.Status != 1 || !strings.Contains(r.Out, code) {
				t.Errorf("node doctor on %s: %+v, want %s", name, r, code)
			}
		}
		c.Restart(c.Nodes["m2"])
		for name := range codes {
			c.Eventually("the finding to end", func() bool { return c.Nodes[name].Muster(ctx, "node", "doctor").Status == 0 })
		}
	})
}
