package runs

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/schedule"
)

const (
	// grace is how late a run may start without counting as missed. A leader election takes far less time.
	grace = time.Minute
	// recheck is the maximum duration of one wait, because timers ignore jumps of the wall clock.
	recheck = grace / 2
	// maxBackwardJump is the limit for backward clock jumps. After a jump of up to maxBackwardJump, scheduled times that have
	// already fired do not fire again. As in cron(8), a larger jump counts as a clock correction, and the schedule then
	// follows the new time.
	maxBackwardJump = 3 * time.Hour
)

// followSchedule submits a run if one is due, and waits for the next scheduled time. busy is set if
// the current run is active.
func (p *planner) followSchedule(busy bool) {
	if p.status.GetCheckedAt().AsTime().Sub(p.now) > maxBackwardJump {
		job.Reschedule(p.status, p.now)
	}
	if !p.status.GetNextAt().AsTime().After(p.now) {
		p.advance(busy)
	}
	p.wake(recheck)
	if left := p.status.GetNextAt().AsTime().Sub(p.now); left > 0 {
		p.wake(left)
	}
}

// advance handles the scheduled times up to now, and records the next one.
func (p *planner) advance(busy bool) {
	times, err := schedule.Parse(p.policy.GetSchedule(), p.policy.GetTimeZone())
	// A stored schedule can fail to parse if the manager that validated it had a newer time zone database.
	if err != nil {
		p.status.SkippedAt, p.status.SkippedReason = p.status.GetNextAt(), err.Error()
		return
	}
	next := times.Next(p.status.GetCheckedAt().AsTime())
	if p.isDue(next) {
		// Several missed times produce a single run. Prefer a time within the grace period.
		if recent := times.Next(p.now.Add(-grace)); p.isDue(recent) && recent.After(next) {
			next = recent
		}
		p.fire(next, busy)
		job.Reschedule(p.status, p.now)
		next = times.Next(p.now)
	}
	if !next.IsZero() {
		p.status.NextAt = timestamppb.New(next)
	}
}

func (p *planner) isDue(at time.Time) bool { return !at.IsZero() && !at.After(p.now) }

// fire submits the run for a scheduled time, or records why it was skipped.
func (p *planner) fire(at time.Time, busy bool) {
	run := &clusterpb.JobRun{Trigger: clusterpb.JobRun_TRIGGER_SCHEDULE, ScheduledAt: timestamppb.New(at)}
	skipped := "the cluster had no leader"
	if p.rehearsing {
		skipped = "the cluster is a rehearsal"
	} else if p.now.Sub(at) <= grace || p.policy.GetMissed() != clusterpb.JobPolicy_MISSED_SKIP {
		skipped = job.Submit(p.status, run, p.policy.GetOverlap(), busy, p.now)
	}
	if skipped != "" {
		p.status.SkippedAt, p.status.SkippedReason = run.GetScheduledAt(), skipped
	}
}

// dropScheduledRuns ends the runs that the schedule had started or queued when the state was backed up.
func (p *planner) dropScheduledRuns() {
	isScheduled := func(r *clusterpb.JobRun) bool { return r.GetTrigger() == clusterpb.JobRun_TRIGGER_SCHEDULE }
	p.status.Queue = slices.DeleteFunc(p.status.GetQueue(), isScheduled)
	if run := job.Current(p.status); isScheduled(run) && run.GetState() == job.Running {
		job.SetState(run, job.Replaced, p.now)
	}
}
