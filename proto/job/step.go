package job

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// maxQueued is how many runs of a job may wait for their turn.
const maxQueued = 10

// Clone returns a copy of s, never nil, for the steps below to change in place.
func Clone(s *clusterpb.JobStatus) *clusterpb.JobStatus {
	return cmp.Or(proto.CloneOf(s), new(clusterpb.JobStatus))
}

// Begin numbers a new run and makes it the current one, replacing any under way.
func Begin(s *clusterpb.JobStatus, r *clusterpb.JobRun, now time.Time) {
	number(s, r)
	start(s, r, now)
}

// Submit begins or queues a new run as the overlap policy says, or else returns
// why it is skipped. busy tells that the current run is still at work.
func Submit(s *clusterpb.JobStatus, r *clusterpb.JobRun, overlap clusterpb.JobPolicy_Overlap, busy bool, now time.Time) (skipped string) {
	switch {
	case !busy && len(s.GetQueue()) == 0, overlap == clusterpb.JobPolicy_OVERLAP_REPLACE:
		Begin(s, r, now)
	case overlap != clusterpb.JobPolicy_OVERLAP_QUEUE:
		return fmt.Sprintf("run %d has not ended", Current(s).GetNumber())
	case len(s.GetQueue()) >= maxQueued:
		return fmt.Sprintf("%d runs are queued already", maxQueued)
	default:
		number(s, r)
		r.State, s.Queue = Queued, append(s.Queue, r)
	}
	return ""
}

// Dequeue begins the next queued run, and reports whether there was one.
func Dequeue(s *clusterpb.JobStatus, now time.Time) bool {
	if len(s.GetQueue()) == 0 {
		return false
	}
	start(s, s.GetQueue()[0], now)
	s.Queue = s.GetQueue()[1:]
	return true
}

// SetState ends a run that has begun or, with Running, takes it up again.
func SetState(r *clusterpb.JobRun, to clusterpb.JobRun_State, now time.Time) {
	switch to {
	case r.GetState():
	case Running:
		r.State, r.EndedAt = to, nil
	default:
		r.State, r.EndedAt = to, timestamppb.New(now)
	}
}

// Reschedule has the schedule followed from now on: earlier times get no run.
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
