package services

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/worker/executor/executortest"
)

// killLeaders crashes n leaders in turn, each after a few more log entries.
func killLeaders(c *cluster.Cluster, n uint64) {
	for entries := range n {
		leader := c.Leader()
		c.CrashAtEntry(leader, 1+entries, 5*time.Second)
		c.Leader()
		c.Restart(leader)
	}
}

// checkPreemptions checks that every preemption in the history respects priorities and that no
// node's cores were overcommitted. It returns the number of victims.
func checkPreemptions(c *cluster.Cluster) int {
	c.T().Helper()
	victims, priority := make(map[string]bool), make(map[string]int32) // by task
	for s := range c.History() {
		for svc := range s.Services() {
			for t := range s.TasksOf(svc.GetId()) {
				priority[t.GetId()] = svc.GetSpec().GetPriority()
			}
		}
		reserved := make(map[string]int64)
		for t := range s.Tasks() {
			if by := t.GetPreemptedBy(); by != "" {
				victims[t.GetId()] = true
				if priority[by] <= priority[t.GetId()] {
					c.T().Fatalf("state %d: %s was preempted by a task of priority %d", s.Index, cluster.Line(t), priority[by])
				}
			}
			if t.GetNodeId() != "" && lifecycle.Wanted(t) {
				reserved[t.GetNodeId()] += t.GetSpec().GetReservations().GetNanoCpus()
			}
			if reserved[t.GetNodeId()] > scenario.NodeCores*1e9 {
				c.T().Fatalf("state %d: the node of %s is overcommitted", s.Index, cluster.Line(t))
			}
		}
	}
	return len(victims)
}

// TestPreemptionWhileLeadersDie checks that as many tasks are preempted as the budget allows, and each only once. The
// preempted tasks come back when capacity is available.
func TestPreemptionWhileLeadersDie(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("v1", executortest.Behaviour{StopDelay: 8 * time.Second})
		half := scenario.ReserveCores(scenario.NodeCores / 2)
		c.CreateService("batch", 4, half, scenario.WithPublishedPort(8111), func(s *clusterpb.ServiceSpec) { s.PreemptionBudget = new(uint32(2)) })
		c.Eventually("full nodes", func() bool { return len(c.Serving("batch")) == 4 })
		c.CreateService("api", 3, half, func(s *clusterpb.ServiceSpec) { s.Priority = 1 })
		killLeaders(c, 4)
		c.Eventually("two tasks of each service", func() bool { return len(c.Serving("api")) == 2 && len(c.Serving("batch")) == 2 })
		scenario.Remove(ctx, t, c, "api")
		c.Eventually("all four batch tasks to serve", func() bool { return len(c.Serving("batch")) == 4 })
		if victims, starts := checkPreemptions(c), scenario.ContainerStarts(c); victims != 2 || starts != 8 {
			t.Errorf("%d victims and %d starts, want 2 and 8", victims, starts)
		}
	})
}

// TestRebalanceWhileLeadersDie moves each task once, and all replicas serve throughout.
func TestRebalanceWhileLeadersDie(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 2}, func(ctx context.Context, c *cluster.Cluster) {
		scenario.SetAvailability(ctx, t, c, "w2", clusterpb.NodeSpec_AVAILABILITY_PAUSE)
		web := c.CreateService("web", 6, scenario.WithPublishedPort(8111))
		c.Eventually("six tasks", func() bool { return len(c.Serving("web")) == 6 })
		scenario.SetAvailability(ctx, t, c, "w2", clusterpb.NodeSpec_AVAILABILITY_ACTIVE)
		index := c.State().Index
		if _, err := scenario.Services(c.Control()).RebalanceService(ctx, &controlpb.RebalanceServiceRequest{Service: "web"}); err != nil {
			t.Fatal(err)
		}
		killLeaders(c, 4)
		c.Eventually("the rebalance to finish", func() bool { return c.Service("web").GetRebalance().GetEndedAt() != nil })
		if moved, starts := len(c.Nodes["w2"].Runtime.Running()), scenario.ContainerStarts(c); moved != 3 || starts != 9 {
			t.Errorf("%d tasks on w2 after %d starts, want 3 after 9: %v", moved, starts, c.Service("web").GetRebalance())
		}
		for s := range c.History() {
			for _, sl := range slot.Group(s.TasksOf(web.GetId())) {
				if s.Index >= index && sl.Serving() == nil {
					t.Fatalf("state %d: slot %d has no serving task", s.Index, sl.Number)
				}
			}
		}
	})
}
