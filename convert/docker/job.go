package docker

import (
	"cmp"
	"time"

	"github.com/moby/moby/api/types/swarm"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/spec"
)

// JobPolicy specifies when a job runs and how long its runs are kept. Docker has no equivalent.
type JobPolicy struct {
	Schedule   string `json:",omitempty"`
	TimeZone   string `json:",omitempty"`
	MissedRuns string `json:",omitempty"`
	Overlap    string
	RunHistory uint32
	TTL        time.Duration `json:",omitempty"`
	RunTimeout time.Duration `json:",omitempty"`
}

// JobStatus extends Docker's JobStatus with the schedule's status. JobIteration is the number of
// the current run.
type JobStatus struct {
	swarm.JobStatus
	// State is the state of the current run.
	State         string     `json:",omitempty"`
	NextExecution *time.Time `json:",omitempty"`
	LastSkipped   *time.Time `json:",omitempty"`
	SkippedReason string     `json:",omitempty"`
	// TimedOut is true if the current run failed because it exceeded the run timeout.
	TimedOut bool `json:",omitempty"`
}

// RunState returns the name of a run's state, or "" for nil.
func RunState(r *clusterpb.JobRun) string { return word[string](r.GetState(), "STATE_") }

// RunOutcome is [RunState] for display. It distinguishes a timeout from other failures.
func RunOutcome(r *clusterpb.JobRun) string {
	if job.TimedOut(r) {
		return RunState(r) + ": timed out"
	}
	return RunState(r)
}

// RunTrigger returns the name of a run's trigger.
func RunTrigger(r *clusterpb.JobRun) string { return word[string](r.GetTrigger(), "TRIGGER_") }

func jobPolicy(p *clusterpb.JobPolicy) *JobPolicy {
	out := &JobPolicy{
		Schedule: p.GetSchedule(), Overlap: cmp.Or(word[string](p.GetOverlap(), "OVERLAP_"), "skip"),
		RunHistory: spec.RunHistory(p), TTL: p.GetTtl().AsDuration(), RunTimeout: p.GetRunTimeout().AsDuration(),
	}
	if out.Schedule != "" {
		out.TimeZone, out.MissedRuns = cmp.Or(p.GetTimeZone(), "UTC"), cmp.Or(word[string](p.GetMissed(), "MISSED_"), "once")
	}
	return out
}

func jobStatus(s *clusterpb.JobStatus) *JobStatus {
	run := job.Current(s)
	out := &JobStatus{State: RunState(run), NextExecution: at(s.GetNextAt()), LastSkipped: at(s.GetSkippedAt()), SkippedReason: s.GetSkippedReason()}
	if run != nil {
		out.JobIteration.Index, out.LastExecution = run.GetNumber(), run.GetStartedAt().AsTime()
		out.TimedOut = job.TimedOut(run)
	}
	return out
}
