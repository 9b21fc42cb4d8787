package judge

import (
	"fmt"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/schedule"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// maxLostRuns is the number of consecutive skipped, queued or replaced runs at which a job counts as broken.
	maxLostRuns = 3
	// maxCounted is the maximum number of scheduled times that are counted, to limit the work.
	maxCounted = 1000
)

// diagnoseRuns adds a job's current run to the chain of evidence, and reports runs that do not finish.
func (c *Case) diagnoseRuns() []finding {
	status, name := c.service.GetJob(), c.service.GetSpec().GetName()
	run, all := job.Current(status), status.GetRuns()
	if job.TimedOut(run) {
		return c.timedOut(run)
	}
	if run.GetState() != job.Running {
		return nil
	}
	text := fmt.Sprintf("has been in run %d for %s", run.GetNumber(), formatDuration(c.now.Sub(run.GetStartedAt().AsTime())))
	lost, outcome := c.lostRuns(run)
	if lost > 0 {
		text += ", and " + outcome
	}
	step := text
	if deadline, ok := job.Deadline(c.service.GetSpec().GetJob(), run); ok {
		step += "; it times out in " + formatDuration(deadline.Sub(c.now))
	}
	c.chain.addf("run", lost >= maxLostRuns, "%s %s", name, step)
	switch {
	case lost >= maxLostRuns:
		return []finding{{cause: whypb.Cause_CAUSE_RUN_TOO_LONG, text: name + " " + text}}
	case run.GetScheduledAt() != nil && len(all) > 1 && job.TimedOut(all[len(all)-2]):
		// Report the previous run's timeout. Otherwise a job whose runs all hang would look healthy most of the time.
		return c.timedOut(all[len(all)-2])
	}
	return nil
}

func (c *Case) timedOut(run *clusterpb.JobRun) []finding {
	c.chain.addf("run", true, "%s, %s ago", job.TimeoutMessage(run), formatDuration(c.now.Sub(run.GetEndedAt().AsTime())))
	return []finding{{cause: whypb.Cause_CAUSE_RUN_TIMED_OUT, text: c.service.GetSpec().GetName() + detail(job.TimeoutMessage(run))}}
}

// lostRuns counts and describes the scheduled runs that were lost to the overlap policy since the job last finished a
// run. A run is lost if it was skipped, queued or replaced.
func (c *Case) lostRuns(run *clusterpb.JobRun) (n int, outcome string) {
	policy, status := c.service.GetSpec().GetJob(), c.service.GetJob()
	if policy.GetOverlap() == clusterpb.JobPolicy_OVERLAP_REPLACE {
		all := status.GetRuns()
		for i := len(all) - 1; i > 0 && all[i].GetScheduledAt() != nil && all[i-1].GetState() == job.Replaced; i-- {
			n++
		}
		return n, fmt.Sprintf("the schedule has replaced %d in a row", n)
	}
	times, err := schedule.Parse(policy.GetSchedule(), policy.GetTimeZone())
	if err != nil { // it has no schedule
		return 0, ""
	}
	last, verb := status.GetSkippedAt().AsTime(), "skipped"
	if len(status.GetQueue()) > 0 {
		last, verb = status.GetCheckedAt().AsTime(), "queued or skipped"
	}
	for at := times.Next(run.GetStartedAt().AsTime()); !at.IsZero() && !at.After(last) && n < maxCounted; at = times.Next(at) {
		n++
	}
	switch n {
	case 1:
		return n, "1 scheduled time was " + verb
	case maxCounted:
		return n, fmt.Sprintf("at least %d scheduled times were %s", n, verb)
	}
	return n, fmt.Sprintf("%d scheduled times were %s", n, verb)
}
