// Package job contains the pure rules for job runs: which run is current, and how a run starts,
// queues and ends. The orchestrators, the API, the state machine and the client all use them.
package job

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Short names of the states of a run.
const (
	Queued    = clusterpb.JobRun_STATE_QUEUED
	Running   = clusterpb.JobRun_STATE_RUNNING
	Completed = clusterpb.JobRun_STATE_COMPLETED
	Failed    = clusterpb.JobRun_STATE_FAILED
	Replaced  = clusterpb.JobRun_STATE_REPLACED
)

// IsScheduled reports whether the spec describes a job with a schedule.
func IsScheduled(s *clusterpb.ServiceSpec) bool { return s.GetJob().GetSchedule() != "" }

// Current returns the most recently started run, or nil if none is retained.
func Current(s *clusterpb.JobStatus) *clusterpb.JobRun {
	if n := len(s.GetRuns()); n > 0 {
		return s.GetRuns()[n-1]
	}
	return nil
}

// All returns the retained runs, oldest first, followed by the queued runs.
func All(s *clusterpb.JobStatus) []*clusterpb.JobRun { return slices.Concat(s.GetRuns(), s.GetQueue()) }

// Find returns the run with the given number, or nil if it is not retained.
func Find(s *clusterpb.JobStatus, number uint64) *clusterpb.JobRun {
	for _, r := range All(s) {
		if r.GetNumber() == number {
			return r
		}
	}
	return nil
}

// IsOpen reports whether the current run may get more tasks. A job without a schedule reopens a
// finished run when it is scaled up or, if it is global, when a node joins. A scheduled job waits
// for its next run instead.
func IsOpen(svc *clusterpb.Service) bool {
	r := Current(svc.GetJob())
	return r.GetState() == Running || r != nil && r.GetScheduledAt() == nil && !IsScheduled(svc.GetSpec())
}
