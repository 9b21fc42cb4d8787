package text

import (
	"fmt"
	"time"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
)

// writeJob writes a job's schedule and the status of its runs.
func (p layout) writeJob(policy *docker.JobPolicy, status *clusterpb.JobStatus, now time.Time) {
	p.section("Runs")
	p.line(1, "Schedule", policy.Schedule)
	p.line(1, "Time zone", policy.TimeZone)
	p.line(1, "Missed runs", policy.MissedRuns)
	p.line(1, "Overlap", policy.Overlap)
	p.nonzeroDuration("Timeout", policy.RunTimeout)
	p.line(1, "History", policy.RunHistory)
	p.nonzeroDuration("TTL", policy.TTL)
	if run := job.Current(status); run != nil {
		p.line(1, "Last run", fmt.Sprintf("%s (run %d, %s)", human.Ago(run.GetStartedAt(), now), run.GetNumber(), docker.RunOutcome(run)))
	}
	p.line(1, "Next run", human.InZone(status.GetNextAt(), policy.TimeZone))
	p.line(1, "Last skipped", human.InZone(status.GetSkippedAt(), policy.TimeZone))
	p.line(2, "Reason", status.GetSkippedReason())
}
