package services

import (
	"context"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
	"github.com/muster/muster/worker/executor/executortest"
)

// asJob makes a service a replicated job.
func asJob(completions, concurrent uint32) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) {
		s.Mode = &clusterpb.ServiceSpec_ReplicatedJob{ReplicatedJob: &clusterpb.ReplicatedJobMode{Completions: completions, MaxConcurrent: concurrent}}
	}
}

// completedSlots returns the slots that have completed in a job's current run.
func completedSlots(s *state.State, svc *clusterpb.Service) map[uint32]bool {
	slots := make(map[uint32]bool)
	for t := range s.TasksOf(svc.GetId()) {
		if t.GetStatus().GetState() == lifecycle.Complete && t.GetRun() == job.Current(svc.GetJob()).GetNumber() {
			slots[t.GetSlot()] = true
		}
	}
	return slots
}

// TestJobSurvivesLosingLeaders checks that each slot runs exactly once despite repeated leader
// crashes.
func TestJobSurvivesLosingLeaders(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 3}, func(_ context.Context, c *cluster.Cluster) {
		c.Script("import", executortest.Behaviour{ExitAfter: 4 * time.Second})
		svc := c.CreateService("import", 0, asJob(12, 3), func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Image = "import" })
		for range 5 {
			time.Sleep(2 * time.Second)
			leader := c.Leader()
			c.Crash(leader)
			c.Leader()
			c.Restart(leader)
		}
		c.Eventually("all slots to complete", func() bool { return len(completedSlots(c.State(), svc)) == 12 })
		time.Sleep(time.Minute)
		if n := scenario.ContainerStarts(c); n != 12 {
			t.Errorf("%d tasks were started for 12 completions", n)
		}
		most := 0
		for s := range c.History() {
			running := 0
			for task := range s.TasksOf(svc.GetId()) {
				if lifecycle.Wanted(task) {
					running++
				}
			}
			most = max(most, running)
		}
		if most != 3 {
			t.Errorf("at most %d tasks ran concurrently, want 3", most)
		}
	})
}
