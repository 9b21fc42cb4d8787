package edit

import (
	"strconv"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/convert/flags"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
)

var (
	overlap = flags.OneOf([]string{"skip", "queue", "replace"}, map[string]clusterpb.JobPolicy_Overlap{
		"skip": clusterpb.JobPolicy_OVERLAP_SKIP, "queue": clusterpb.JobPolicy_OVERLAP_QUEUE, "replace": clusterpb.JobPolicy_OVERLAP_REPLACE,
	})
	missed = flags.OneOf([]string{"once", "skip"}, map[string]clusterpb.JobPolicy_Missed{
		"once": clusterpb.JobPolicy_MISSED_ONCE, "skip": clusterpb.JobPolicy_MISSED_SKIP,
	})
)

// jobs defines the flags that control when a job runs, how long a run may take, and how long it is kept.
func (e *Edits) jobs() {
	// "service create" rejects an empty schedule. Otherwise an unset variable in a script would create a
	// job that starts immediately.
	kind, more := flags.Name, "implies --mode replicated-job"
	if e.update {
		kind, more = flags.Text, `"" removes the schedule`
	}
	scalarFlag(e, "schedule", "", `when to run the job: a cron expression such as "30 2 * * *", @daily or "@every 10m"; `+more, kind, func(s *Spec, v string) {
		if !e.update && !e.fs.Changed("mode") && !spec.IsJob(s) {
			asReplicatedJob(s)
		}
		p := part(&s.Job)
		if p.Schedule = v; v == "" {
			p.TimeZone, p.Missed = "", clusterpb.JobPolicy_MISSED_UNSPECIFIED
		}
	})
	e.setDefault(scalarFlag(e, "time-zone", "", "time zone of the schedule, such as Europe/Berlin", flags.Name,
		func(s *Spec, v string) { part(&s.Job).TimeZone = v }), "UTC")
	e.setDefault(scalarFlag(e, "overlap", "", "action when a run is due while another is in progress: skip, queue or replace", overlap,
		func(s *Spec, v clusterpb.JobPolicy_Overlap) { part(&s.Job).Overlap = v }), "skip")
	e.setDefault(scalarFlag(e, "missed-runs", "", "action on runs missed while the cluster had no leader: once (one run for all) or skip", missed,
		func(s *Spec, v clusterpb.JobPolicy_Missed) { part(&s.Job).Missed = v }), "once")
	scalarFlag(e, "run-timeout", "", "time after which a run is stopped and fails, including its retries; 0 is unlimited", flags.Duration,
		func(s *Spec, d *durationpb.Duration) { part(&s.Job).RunTimeout = d })
	e.setDefault(scalarFlag(e, "run-history", "", "number of finished runs to keep, with their tasks and logs", flags.Int(1, spec.MaxRunHistory),
		func(s *Spec, n int64) { part(&s.Job).History = uint32(n) }), strconv.Itoa(spec.DefaultRunHistory))
	scalarFlag(e, "ttl", "", "time to keep a finished run; a job without a schedule is removed with its last run; 0 is unlimited", flags.Duration,
		func(s *Spec, d *durationpb.Duration) { part(&s.Job).Ttl = d })
}

// asReplicatedJob turns the replicas of a spec into completions.
func asReplicatedJob(s *Spec) {
	s.Mode = &clusterpb.ServiceSpec_ReplicatedJob{ReplicatedJob: &clusterpb.ReplicatedJobMode{Completions: spec.Replicas(s)}}
}
