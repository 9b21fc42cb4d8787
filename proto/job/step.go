package job

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// maxQueued is the maximum number of queued runs per job.
const maxQueued = 10

// Clone returns a non-nil copy of s. The functions below modify such a copy in place.
func Clone(s *clusterpb.JobStatus) *clusterpb.JobStatus {
	return cmp.Or(proto.CloneOf(s), new(clusterpb.JobStatus))
}

// Begin numbers a new run and makes it the current one, replacing any run in progress.
func Begin(s *clusterpb.JobStatus, r *clusterpb.JobRun, now time.Time) {
	number(s, r)
	start(s, r, now)
}

// Submit starts or queues a new run according to the overlap policy, or returns the reason why it
// is skipped. busy means that the current run is still active.
func Submit(s *clusterpb.JobStatus, r *clusterpb.JobRun, overlap clusterpb.JobPolicy_Overlap, busy bool, now time.Time) (skipped string) {
	switch {
	case !busy && len(s.GetQueue()) == 0, overlap == clusterpb.JobPolicy_OVERLAP_REPLACE:
		Begin(s, r, now)
	case overlap != clusterpb.JobPolicy_OVERLAP_QUEUE:
		return fmt.Sprintf("run %d has not finished", Current(s).GetNumber())
	case len(s.GetQueue()) >= maxQueued:
		return fmt.Sprintf("%d runs are already queued", maxQueued)
	default:
		number(s, r)
		r.State, s.Queue = Queued, append(s.Queue, r)
	}
	return ""
}

// Dequeue starts the next queued run, and reports whether there was one.
func Dequeue(s *clusterpb.JobStatus, now time.Time) bool {
	if len(s.GetQueue()) == 0 {
		return false
	}
	start(s, s.GetQueue()[0], now)
	s.Queue = s.GetQueue()[1:]
	return true
}

// SetState ends a started run, or reopens it if the new state is Running.
func SetState(r *clusterpb.JobRun, to clusterpb.JobRun_State, now time.Time) {
	switch to {
	case r.GetState():
	case Running:
		r.State, r.EndedAt = to, nil
	default:
		r.State, r.EndedAt = to, timestamppb.New(now)
	}
}

// RestartTimeout restarts the timeout of a run that is resumed after a pause or is reopened. It records the restart
// time only if the job has a run timeout. The reason is that older state formats cannot store the restart time. The
// same format added both fields, so a job with a run timeout proves that the cluster can store the time.
func RestartTimeout(p *clusterpb.JobPolicy, r *clusterpb.JobRun, now time.Time) {
	if p.GetRunTimeout().AsDuration() > 0 && r.GetState() == Running {
		r.ResumedAt = timestamppb.New(now)
	}
}

// Reopen puts a finished run in progress again. It does not change a run that is in progress.
func Reopen(p *clusterpb.JobPolicy, r *clusterpb.JobRun, now time.Time) {
	if r.GetState() != Running {
		SetState(r, Running, now)
		RestartTimeout(p, r, now)
	}
}

// Reschedule restarts the schedule at now. Earlier scheduled times get no run.
func Reschedule(s *clusterpb.JobStatus, now time.Time) {
	s.CheckedAt, s.NextAt = timestamppb.New(now), nil
}

func number(s *clusterpb.JobStatus, r *clusterpb.JobRun) {
	s.LastNumber++
	r.Number = s.GetLastNumber()
}

func start(s *clusterpb.JobStatus, r *clusterpb.JobRun, now time.Time) {
	if old := Current(s); old.GetState() == Running {
		SetState(old, Replaced, now)
	}
	r.State, r.StartedAt = Running, timestamppb.New(now)
	s.Runs = append(s.Runs, r)
}
