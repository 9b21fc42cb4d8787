package services

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/worker/executor/executortest"
)

// asPod gives the tasks of a service an init container, a sidecar and a readiness check.
func asPod(c *cluster.Cluster) func(*clusterpb.ServiceSpec) {
	c.Script("setup", executortest.Behaviour{ExitAfter: 2 * time.Second})
	c.Script("proxy", executortest.Behaviour{StopDelay: time.Second})
	return func(s *clusterpb.ServiceSpec) {
		pod.Main(s.Task).Readiness = &clusterpb.HealthCheck{Test: []string{"CMD-SHELL", "ready"}, Retries: 1}
		s.Task.Containers = append(s.Task.Containers[:1],
			&clusterpb.ContainerSpec{Name: "setup", Role: pod.Init, Image: "setup"},
			&clusterpb.ContainerSpec{Name: "proxy", Role: pod.Sidecar, Image: "proxy"})
	}
}

// replaceLeader crashes the leader and restarts it once a new leader is elected.
func replaceLeader(c *cluster.Cluster) {
	leader := c.Leader()
	c.Crash(leader)
	c.Leader()
	c.Restart(leader)
}

// TestPodJobSurvivesLosingLeaders checks that each container of each pod runs once and that
// sidecars stop with the job, while leaders and the worker's daemon crash repeatedly.
func TestPodJobSurvivesLosingLeaders(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		worker := c.Nodes["w1"]
		c.Script("import", executortest.Behaviour{ExitAfter: 3 * time.Second})
		c.Registry.MoveTag("proxy", "proxy@pinned")
		svc := c.CreateService("import", 0, asJob(4, 2), asPod(c), func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "import" })
		for range 4 {
			time.Sleep(1300 * time.Millisecond)
			c.Crash(worker)
			c.Restart(worker)
			replaceLeader(c)
		}
		c.Eventually("all slots to complete", func() bool { return len(completedSlots(c.State(), svc)) == 4 })
		if n, left := len(c.Tasks("import")), worker.Runtime.Running(); n != 4 || len(left) > 0 {
			t.Errorf("got %d tasks with %v still running, want 4 tasks and none running", n, left)
		}
		if got := pod.Pinned(c.Tasks("import")[0].GetImages(), "proxy"); got != "proxy@pinned" {
			t.Errorf("sidecar image = %s, want the pinned image", got)
		}
		checkPodOrder(t, c)
	})
}

// TestReadinessAndLiveness checks that an unready task is removed from the published port, the VIP
// and DNS on every node, and is added back once it is ready, even if the leader changes. A task that fails its
// liveness check is replaced.
func TestReadinessAndLiveness(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		if out := c.Leader().Muster(ctx, "network", "create", "back"); out.Status != 0 {
			t.Fatal(out.Err)
		}
		c.CreateService("web", 2, asPod(c), scenario.WithPublishedPort(8080), scenario.InNetworks("back"), func(s *clusterpb.ServiceSpec) {
			pod.Main(s.Task).Health = &clusterpb.HealthCheck{Test: []string{"CMD-SHELL", "alive"}, Interval: scenario.Seconds(1)}
		})
		c.Eventually("both tasks to serve", func() bool { return len(c.Serving("web")) == 2 })
		worker, task, other := c.Nodes["w1"], c.Serving("web")[0], c.Serving("web")[1]
		virtual := c.Service("web").GetVirtual()
		back := virtual[0].GetNetworkId()
		inBack, inMesh := addressesIn(task.GetAttachments(), back)[0], netip.MustParseAddr(network.Answering(task.GetAttachments())[0])
		reached := func(want bool) func() bool {
			return func() bool {
				for _, n := range c.Nodes {
					if n.Kernel.LeadsTo(inMesh) != want {
						return false
					}
				}
				return slices.Contains(worker.Kernel.Behind(addressesIn(virtual, back)[0]), inBack) == want &&
					slices.Contains(worker.Names.Ask(other.GetId(), "tasks.web"), inBack) == want
			}
		}
		fail := func(check string) {
			worker.Runtime.Change(task.GetId(), executortest.Behaviour{Failing: check, Output: "busy"})
			replaceLeader(c)
		}
		c.Eventually("the task to be reachable", reached(true))
		fail("ready")
		c.Eventually("the task to be unreachable", reached(false))
		if out := c.Leader().Muster(ctx, "service", "ps", "web").Out; !strings.Contains(out, "Running (not ready)") || !strings.Contains(out, "not ready: busy") {
			t.Errorf("service ps does not report the task as not ready:\n%s", out)
		}
		fail("none")
		c.Eventually("the task to be reachable again", reached(true))
		if n := len(c.Tasks("web")); n != 2 {
			t.Errorf("got %d tasks, want 2: a failed readiness check must not replace a task", n)
		}
		fail("alive")
		c.Eventually("the task to be replaced", func() bool {
			now := scenario.IDs(c.Serving("web"))
			return len(now) == 2 && !scenario.ContainsAll(now, task.GetId())
		})
	})
}

// TestRolloutWaitsForReadiness checks that new tasks that never become ready do not replace old ones.
func TestRolloutWaitsForReadiness(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		c.Script("cold", executortest.Behaviour{Failing: "ready", Output: "no database"})
		c.CreateService("web", 2, asPod(c), func(s *clusterpb.ServiceSpec) {
			s.Update = &clusterpb.UpdateConfig{Order: clusterpb.UpdateConfig_ORDER_START_FIRST, ProgressDeadline: scenario.Seconds(10)}
		})
		c.Eventually("both tasks to serve", func() bool { return len(c.Serving("web")) == 2 })
		before := scenario.IDs(c.Serving("web"))
		c.UpdateService("web", func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "cold" })
		c.Eventually("the rollout to report why it is stalled", func() bool {
			return strings.Contains(c.Service("web").GetUpdate().GetMessage(), "not ready: no database")
		})
		if now := scenario.IDs(c.Serving("web")); !slices.Equal(now, before) {
			t.Errorf("serving tasks = %v, want %v", now, before)
		}
	})
}

// TestReadinessIsReportedAfterDaemonCrash crashes a daemon after it has saved a readiness change but before it has
// reported the change. The managers must still receive the change.
func TestReadinessIsReportedAfterDaemonCrash(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 1, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		c.CreateService("web", 1, asPod(c), func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Readiness.Interval = scenario.Seconds(0.2) })
		c.Eventually("the task to serve", func() bool { return len(c.Serving("web")) == 1 })
		worker, id := c.Nodes["w1"], c.Serving("web")[0].GetId()
		worker.Runtime.Change(id, executortest.Behaviour{Failing: "ready"})
		c.Eventually("the task to stop serving", func() bool { return len(c.Serving("web")) == 0 })
		manager := c.Leader()
		c.Crash(manager)
		worker.Runtime.Change(id, executortest.Behaviour{})
		time.Sleep(time.Second)
		c.Crash(worker)
		c.Restart(manager)
		c.Leader()
		c.Restart(worker)
		c.Eventually("the task to serve again", func() bool { return scenario.ContainsAll(scenario.IDs(c.Serving("web")), id) })
	})
}
