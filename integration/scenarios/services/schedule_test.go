package services

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/executor/executortest"
)

// withSchedule turns a service into a single-task job with the given schedule.
func withSchedule(times string) func(*clusterpb.ServiceSpec) {
	return func(s *clusterpb.ServiceSpec) {
		asJob(1, 0)(s)
		pod.Main(s.Task).Image = "tick"
		s.Job = &clusterpb.JobPolicy{Schedule: times, Overlap: clusterpb.JobPolicy_OVERLAP_QUEUE, History: spec.MaxRunHistory}
	}
}

// TestScheduleSurvivesLosingLeaders checks that each scheduled time gets one run and one container, no matter when the
// leader crashes. The run starts within a second of its scheduled time. If there is no leader at that time, it starts
// within a second of the election.
func TestScheduleSurvivesLosingLeaders(t *testing.T) {
	const period = 30 * time.Second
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		c.Script("tick", executortest.Behaviour{ExitAfter: time.Second})
		due := c.CreateService("tick", 0, withSchedule("@every 30s")).GetCreatedAt().AsTime().Truncate(period)
		deaths := []time.Duration{-10 * time.Second, -time.Millisecond, 0, time.Millisecond, 500 * time.Millisecond}
		for i, death := range deaths {
			due = due.Add(period)
			time.Sleep(time.Until(due.Add(death)))
			leader := c.Leader()
			c.Crash(leader)
			c.Leader()
			allowed := max(0, time.Since(due)) + time.Second
			c.Restart(leader)
			var run *clusterpb.JobRun
			c.Eventually("the run to complete", func() bool {
				run = job.Find(c.Service("tick").GetJob(), uint64(i+1))
				return run.GetState() == job.Completed
			})
			late := run.GetStartedAt().AsTime().Sub(due)
			t.Logf("leader died at %v: the run started %v late", death, late)
			if !run.GetScheduledAt().AsTime().Equal(due) || late < 0 || late > allowed {
				t.Errorf("got run %v, want it scheduled for %v and at most %v late", run, due, allowed)
			}
		}
		if n := scenario.ContainerStarts(c); n != len(deaths) {
			t.Errorf("%d containers were started for %d scheduled runs", n, len(deaths))
		}
	})
}

// TestRunTimeoutSurvivesLosingTheLeader checks that the new leader neither drops nor extends a run's timeout.
func TestRunTimeoutSurvivesLosingTheLeader(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(_ context.Context, c *cluster.Cluster) {
		c.CreateService("hung", 0, asJob(1, 0), func(s *clusterpb.ServiceSpec) { s.Job = &clusterpb.JobPolicy{RunTimeout: durationpb.New(time.Minute)} })
		time.Sleep(20 * time.Second)
		leader := c.Leader()
		c.Crash(leader)
		c.Leader()
		c.Restart(leader)
		time.Sleep(40 * time.Second)
		c.Eventually("the tasks to stop", func() bool {
			return !slices.ContainsFunc(c.Tasks("hung"), func(t *clusterpb.Task) bool { return !lifecycle.Ended(t.GetStatus().GetState()) })
		})
		run := job.Current(c.Service("hung").GetJob())
		if took := run.GetEndedAt().AsTime().Sub(run.GetStartedAt().AsTime()); !job.TimedOut(run) || took.Truncate(time.Second) != time.Minute {
			t.Errorf("the run is %v, want it timed out after a minute", run)
		}
	})
}

// TestManualRun checks that a request retried on another leader returns the same run, and that its
// arguments apply only to that run.
func TestManualRun(t *testing.T) {
	cluster.Run(t, cluster.Config{Managers: 3, Workers: 1}, func(ctx context.Context, c *cluster.Cluster) {
		c.Script("tick", executortest.Behaviour{ExitAfter: time.Second})
		c.CreateService("tick", 0, withSchedule("@yearly"), func(s *clusterpb.ServiceSpec) { pod.Main(s.Task).Args = []string{"usual"} })
		run := func(request string, args ...string) (uint64, error) {
			r, err := scenario.Services(c.Control()).RunService(call.WithRequestID(ctx, request), &controlpb.RunServiceRequest{Service: "tick", Args: args})
			return r.GetRun(), err
		}
		first, err1 := run("a", "special")
		second, err2 := run("b")
		c.Crash(c.Leader())
		again, err3 := run("a", "special")
		if err := errors.Join(err1, err2, err3); err != nil || first != 1 || second != 2 || again != 1 {
			t.Fatalf("runs %d, %d and %d, want 1, 2 and 1: %v", first, second, again, err)
		}
		if _, err := run("c", strings.Repeat("x", 5000)); !errdefs.IsInvalidArgument(err) {
			t.Errorf("run with 5000 bytes of arguments: %v, want invalid argument", err)
		}
		c.Eventually("both runs to complete", func() bool { return job.Find(c.Service("tick").GetJob(), 2).GetState() == job.Completed })
		args := make(map[uint64][]string)
		for _, task := range c.Tasks("tick") {
			args[task.GetRun()] = pod.Main(task.GetSpec()).GetArgs()
		}
		if got, want := fmt.Sprint(args), "map[1:[special] 2:[usual]]"; got != want {
			t.Errorf("arguments by run are %s, want %s", got, want)
		}

		t.Log("removing a run in progress stops and deletes its task, and does not repeat the earlier run")
		c.Script("tick", executortest.Behaviour{})
		third, err := run("d")
		if err != nil {
			t.Fatal(err)
		}
		c.Eventually("the third run's task", func() bool { return len(c.Tasks("tick")) == 3 })
		remove := &controlpb.RemoveRunRequest{Service: "tick", Run: third}
		if _, err := scenario.Services(c.Control()).RemoveRun(ctx, remove); err != nil {
			t.Fatal(err)
		}
		c.Eventually("its task to be deleted", func() bool { return len(c.Tasks("tick")) == 2 })
		if _, err := scenario.Services(c.Control()).RemoveRun(ctx, remove); !errdefs.IsNotFound(err) {
			t.Errorf("remove the run again: %v, want not found", err)
		}
	})
}
