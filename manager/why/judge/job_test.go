package judge

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/manager/orchestrator/fill"
	"github.com/muster/muster/manager/orchestrator/runs"
	"github.com/muster/muster/manager/scheduler"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// TestJobThatHangs covers a job that is scheduled every minute and whose tasks never exit on their own.
func TestJobThatHangs(t *testing.T) {
	type policy = clusterpb.JobPolicy
	limit := durationpb.New(20 * time.Second)
	for name, tt := range map[string]struct {
		policy *policy
		after  time.Duration
		want   string
	}{
		"two skipped times": {&policy{}, 3 * minute, "ok: cron has 1/1 tasks running"},
		"skipped":           {&policy{}, 4 * minute, "run too long: cron has been in run 1 for 3m0s, and 3 scheduled times were skipped"},
		"queued": {
			&policy{Overlap: clusterpb.JobPolicy_OVERLAP_QUEUE}, 4 * minute,
			"run too long: cron has been in run 1 for 3m0s, and 3 scheduled times were queued or skipped",
		},
		"replaced": {
			&policy{Overlap: clusterpb.JobPolicy_OVERLAP_REPLACE}, 4 * minute,
			"run too long: cron has been in run 4 for 0s, and the schedule has replaced 3 in a row",
		},
		"timed out":              {&policy{RunTimeout: limit}, 90 * time.Second, "run timed out: cron: run 1 timed out after 20s"},
		"previous run timed out": {&policy{RunTimeout: limit}, 2 * minute, "run timed out: cron: run 1 timed out after 20s"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			s.Apply(state.DeleteService("web"))
			s.Put("cron", func(spec *clusterpb.ServiceSpec) {
				spec.Mode = &clusterpb.ServiceSpec_ReplicatedJob{ReplicatedJob: &clusterpb.ReplicatedJobMode{Completions: 1}}
				spec.Job, tt.policy.Schedule = tt.policy, "* * * * *"
			})
			for end := s.Now.Add(tt.after); s.Now.Before(end); {
				s.Now = s.Now.Add(10 * time.Second)
				s.runJobs()
			}
			for _, id := range s.Voters {
				s.clock(id, 0, 0)
			}
			if got := Service(s.State, s.Service("cron"), s.Now).Answer(s.Evidence); got.GetSummary() != tt.want {
				t.Errorf("got %v\nwant %s", got, tt.want)
			}
		})
	}
}

// runJobs runs the controllers of jobs, and moves each task to its desired state.
func (s *scene) runJobs() {
	for before := -1; before != s.Changes; {
		before = s.Changes
		s.Settle(runs.Controller(), fill.Controller(s.ID), scheduler.Controller())
		for t := range s.State.Tasks() {
			if t.GetStatus().GetState() != t.GetDesired() && t.GetDesired() >= lifecycle.Running {
				s.Observe(t, t.GetDesired())
			}
		}
	}
}
