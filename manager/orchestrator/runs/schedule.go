package runs

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/schedule"
)

const (
	// grace is how late a run may begin without counting as missed. An election
	// takes far less.
	grace = time.Minute
	// recheck bounds a wait, since timers do not notice when the clock is set.
	recheck = grace / 2
	// maxSetback is how far the clock may go back without times firing again. More is
	// the correction of a wrong clock, as for cron(8), and the new time counts.
	maxSetback = 3 * time.Hour
)

// followSchedule submits a run if one is due, and waits for the next time. busy
// tells that the current run is at work.
func (p *planner) followSchedule(busy bool) {
	if p.status.GetCheckedAt().AsTime().Sub(p.now) > maxSetback {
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

// advance deals with the times of the schedule up to now, and notes the next one.
func (p *planner) advance(busy bool) {
	times, err := schedule.Parse(p.policy.GetSchedule(), p.policy.GetTimeZone())
	if err != nil { // the manager that accepted it had a newer zone database
		p.status.SkippedAt, p.status.SkippedReason = p.status.GetNextAt(), err.Error()
		return
	}
	next := times.Next(p.status.GetCheckedAt().AsTime())
	if p.isDue(next) {
		// Several times that have passed get one run: that of a recent one, if any is.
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

// fire submits the run for a time of the schedule, or notes why there is none.
func (p *planner) fire(at time.Time, busy bool) {
	run := &clusterpb.JobRun{Trigger: clusterpb.JobRun_TRIGGER_SCHEDULE, ScheduledAt: timestamppb.New(at)}
	skipped := "the cluster had no leader"
	if p.now.Sub(at) <= grace || p.policy.GetMissed() != clusterpb.JobPolicy_MISSED_SKIP {
		skipped = job.Submit(p.status, run, p.policy.GetOverlap(), busy, p.now)
	}
	if skipped != "" {
		p.status.SkippedAt, p.status.SkippedReason = run.GetScheduledAt(), skipped
	}
}
