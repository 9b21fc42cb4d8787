package state

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/api/feature"
	"github.com/muster/muster/internal/image/imageupdate"
	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// SetJobStatus replaces the status of a job. The new status must be a modified clone of the stored one. The change is
// skipped if the stored status has changed since it was cloned.
func SetJobStatus(serviceID string, status *clusterpb.JobStatus) *raftpb.Change {
	return &raftpb.Change{Kind: &raftpb.Change_SetJobStatus{SetJobStatus: &raftpb.SetJobStatus{ServiceId: serviceID, Status: status}}}
}

// ExpireJob removes a job, unless it was changed or run since svc was read.
func ExpireJob(svc *clusterpb.Service) *raftpb.Change {
	c := DeleteService(svc.GetId())
	c.GetDeleteService().JobVersion = svc.GetJob().GetVersion()
	return c
}

func (tx *tx) setJobStatus(c *raftpb.SetJobStatus) error {
	old, ok := tx.services.get(c.GetServiceId())
	if !ok || old.GetJob().GetVersion() != c.GetStatus().GetVersion() {
		return nil
	}
	svc := shallow(old)
	svc.Job = shallow(c.GetStatus())
	svc.Job.Version = tx.index
	if completesRun(old.GetJob(), svc.GetJob()) {
		svc.Job.IncompleteSince = 0
	}
	set(tx, &tx.services, svc)
	return nil
}

// jobAfterPut returns the status of a job that is updated from old to svc. A scheduled job waits
// for its next run time, unless it is restarted. A job without a schedule runs whenever its task
// spec changes, except in a rollback.
func (tx *tx) jobAfterPut(old, svc *clusterpb.Service, rollback bool) *clusterpb.JobStatus {
	status := job.Clone(old.GetJob())
	status.Version = tx.index
	if was, is := old.GetSpec().GetJob(), svc.GetSpec().GetJob(); was.GetSchedule() != is.GetSchedule() || was.GetTimeZone() != is.GetTimeZone() {
		job.Reschedule(status, tx.now)
	}
	restarted := svc.GetRestarts() != old.GetRestarts() && !rollback
	switch {
	case job.IsScheduled(svc.GetSpec()) && !restarted:
	case rollback && svc.GetSpecVersion() != old.GetSpecVersion() && feature.JobRollback.In(tx.cluster.one()):
		closeForRollback(status, tx.now)
	case old.GetSpec() == nil:
		job.Begin(status, &clusterpb.JobRun{Trigger: clusterpb.JobRun_TRIGGER_CREATE}, tx.now)
	case svc.GetSpec().GetJob().GetRules() != nil && !restarted: // no edit repeats a Kubernetes Job
	case svc.GetSpecVersion() != old.GetSpecVersion():
		job.Begin(status, &clusterpb.JobRun{Trigger: clusterpb.JobRun_TRIGGER_UPDATE}, tx.now)
	case job.IsOpen(svc) && spec.Replicas(svc.GetSpec()) != spec.Replicas(old.GetSpec()):
		// Reopen the run in the same write, so that no reader mistakes the run's old outcome for its new outcome.
		job.Reopen(svc.GetSpec().GetJob(), job.Current(status), tx.now)
	}
	status.IncompleteSince = tx.incompleteSince(old, svc, status, rollback)
	return status
}

// incompleteSince returns JobStatus.incomplete_since for the status that a job gets in a write.
func (tx *tx) incompleteSince(old, svc *clusterpb.Service, status *clusterpb.JobStatus, rollback bool) uint64 {
	isRolledBack := rollback && svc.GetSpecVersion() != old.GetSpecVersion()
	switch {
	case job.IsScheduled(svc.GetSpec()), !feature.OrderedDeploys.In(tx.cluster.one()):
		return 0
	case isRolledBack && !repeatsUnfinishedVersion(svc):
		return 0
	case isRolledBack, status.GetLastNumber() != old.GetJob().GetLastNumber():
		return cmp.Or(status.GetIncompleteSince(), svc.GetSpecVersion())
	}
	return status.GetIncompleteSince()
}

// repeatsUnfinishedVersion reports whether a job has had its current version before, and has never completed it.
func repeatsUnfinishedVersion(svc *clusterpb.Service) bool {
	present := rollout.Present(svc)
	same := slices.DeleteFunc(slices.Clone(svc.GetHistory()), func(r *clusterpb.SpecRecord) bool { return !version.Same(r, present) })
	hasCompleted := func(r *clusterpb.SpecRecord) bool { return r.GetOutcome() == clusterpb.SpecRecord_OUTCOME_UNSPECIFIED }
	return slices.ContainsFunc(same, version.IsUnfinished) && !slices.ContainsFunc(same, hasCompleted)
}

// recordFailedJobs sets JobStatus.incomplete_since for the changes that failed before state format 7.
func (tx *tx) recordFailedJobs() {
	for _, old := range slices.Collect(tx.services.all()) {
		if job.IsScheduled(old.GetSpec()) || !imageupdate.HasFailedRun(old) {
			continue
		}
		svc := shallow(old)
		svc.Job = shallow(old.GetJob())
		svc.Job.IncompleteSince, svc.Job.Version = old.GetSpecVersion(), tx.index
		set(tx, &tx.services, svc)
	}
}

// completesRun reports whether a job's new status has a completed run that the old one does not have.
func completesRun(old, status *clusterpb.JobStatus) bool {
	return slices.ContainsFunc(status.GetRuns(), func(r *clusterpb.JobRun) bool {
		return r.GetState() == job.Completed && job.Find(old, r.GetNumber()).GetState() != job.Completed
	})
}

// closeForRollback leaves a job without work after a rollback. The restored spec has had its run, and an old migration
// may fail on a newer schema. A current run that has not completed is marked as replaced, so that it is not retried
// and blocks no dependent service. A job that the rollback creates gets a run that is replaced from the start.
func closeForRollback(status *clusterpb.JobStatus, now time.Time) {
	if job.Current(status) == nil {
		job.Begin(status, &clusterpb.JobRun{Trigger: clusterpb.JobRun_TRIGGER_UPDATE}, now)
	}
	if run := job.Current(status); run.GetState() != job.Completed {
		job.SetState(run, job.Replaced, now)
	}
}

// shiftJobTimes moves the times of a job's runs back when the state's clock is set back (see clock.go). A run's
// timeout and TTL are measured from those times. Schedule times stay unchanged, because a time that has fired must not
// fire again.
func shiftJobTimes(old *clusterpb.JobStatus, by time.Duration) *clusterpb.JobStatus {
	status := proto.CloneOf(old)
	for _, r := range job.All(status) {
		shiftBack(by, &r.StartedAt, &r.ResumedAt, &r.EndedAt)
	}
	return status
}
