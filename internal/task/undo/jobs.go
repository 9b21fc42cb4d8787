package undo

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/stack"
)

// ServiceWarnings returns the [JobWarnings] for the rollback of a service to a record. Of the given services, it
// considers those in the same stack and those that the service depends on.
func ServiceWarnings(svc *clusterpb.Service, to *clusterpb.SpecRecord, services []*clusterpb.Service) []string {
	if to == nil || version.Same(to, rollout.Present(svc)) {
		return nil
	}
	related := slices.DeleteFunc(slices.Clone(services), func(other *clusterpb.Service) bool {
		return !isRelated(svc.GetSpec(), other.GetSpec())
	})
	return JobWarnings(related, to.GetCreatedAt().AsTime())
}

func isRelated(s, other *clusterpb.ServiceSpec) bool {
	inSameStack := stack.Of(s) != "" && stack.Of(s) == stack.Of(other)
	return inSameStack || slices.ContainsFunc(s.GetDependsOn(), func(d *clusterpb.Dependency) bool {
		return strings.EqualFold(d.GetService(), other.GetName())
	})
}

// JobWarnings returns a warning for each job that may have changed data, as a migration does, since the target of a
// rollback was deployed.
func JobWarnings(services []*clusterpb.Service, deployed time.Time) (warnings []string) {
	for _, svc := range services {
		if slices.ContainsFunc(svc.GetJob().GetRuns(), func(r *clusterpb.JobRun) bool { return isNewWork(svc, r, deployed) }) {
			warnings = append(warnings, fmt.Sprintf("job %s has completed since the target revision, and its changes to data "+
				`are not undone: if the earlier version fails on them, use "muster backup restore"`, svc.GetSpec().GetName()))
		}
	}
	slices.Sort(warnings)
	return warnings
}

// isNewWork reports whether a run has started after a deploy and has completed. A scheduled run counts only if its job
// has changed since that deploy.
func isNewWork(svc *clusterpb.Service, r *clusterpb.JobRun, deployed time.Time) bool {
	started := r.GetStartedAt().AsTime()
	if r.GetState() != job.Completed || !started.After(deployed) {
		return false
	}
	isScheduled := r.GetTrigger() == clusterpb.JobRun_TRIGGER_SCHEDULE
	return !isScheduled || !version.Same(recordAt(svc, deployed), recordAt(svc, started))
}

// recordAt returns the spec that a service had at a time, or nil if its history starts later.
func recordAt(svc *clusterpb.Service, at time.Time) *clusterpb.SpecRecord {
	for _, r := range slices.Backward(append(slices.Clip(svc.GetHistory()), rollout.Present(svc))) {
		if !r.GetCreatedAt().AsTime().After(at) {
			return r
		}
	}
	return nil
}
