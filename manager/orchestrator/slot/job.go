package slot

import (
	"iter"
	"math"
	"slices"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/internal/task/version"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
)

// InRun reports whether the task belongs to the current run of its job.
func InRun(t *clusterpb.Task, svc *clusterpb.Service) bool {
	return t.GetRun() == job.Current(svc.GetJob()).GetNumber()
}

// completedBeforeRollback reports whether a rollback restored the job's task spec and its current run has completed. The
// run then gains no slots for the restored replica count. A later scale reopens the run, so this no longer applies.
func completedBeforeRollback(svc *clusterpb.Service) bool {
	return job.Current(svc.GetJob()).GetState() == job.Completed && version.IsRestored(svc)
}

// Begun reports whether the slot has a task in the job's current run.
func (s Slot) Begun(svc *clusterpb.Service) bool { return InRun(s.Newest(), svc) }

// Completed reports whether a task of the slot has completed in the job's current run.
func (s Slot) Completed(svc *clusterpb.Service) bool {
	return slices.ContainsFunc(s.Tasks, func(t *clusterpb.Task) bool {
		return InRun(t, svc) && t.GetStatus().GetState() == lifecycle.Complete
	})
}

// failed reports whether the newest task of a job's slot has failed and gets no replacement.
func (s Slot) failed(svc *clusterpb.Service) bool {
	if kubepod.IsJob(svc) {
		return kubepod.AttemptOf(svc, s.Newest()).Final
	}
	return lifecycle.GivenUp(s.Newest()) || Interrupted(svc, s.Newest())
}

// RunsOnce reports whether a service is a job with the restart condition none. Kubernetes Jobs have their own rules.
func RunsOnce(svc *clusterpb.Service) bool {
	task := svc.GetSpec().GetTask()
	return spec.IsJob(svc.GetSpec()) && task.GetRestart().GetCondition() == clusterpb.RestartPolicy_CONDITION_NONE && !pod.IsKubernetes(task)
}

// Interrupted reports whether a task of a job that [RunsOnce] has lost its node, or had to leave it. The task may have
// started, so it gets no replacement. A user's restart or pause is not an interruption.
func Interrupted(svc *clusterpb.Service, t *clusterpb.Task) bool {
	return RunsOnce(svc) && t.GetNodeId() != "" && t.GetDesired() < lifecycle.Remove && kubepod.Terminated(t) && !kubepod.Deleted(t)
}

// EndedBy returns the rule of a Kubernetes Job that ends its current run, if any.
func EndedBy(svc *clusterpb.Service, tasks iter.Seq[*clusterpb.Task]) clusterpb.JobRun_Rule {
	rules := svc.GetSpec().GetJob().GetRules()
	if rules == nil {
		return clusterpb.JobRun_RULE_UNSPECIFIED
	}
	var tally kubepod.Tally
	for _, s := range Group(tasks) {
		tally.Add(svc, job.Current(svc.GetJob()).GetNumber(), s.Tasks)
	}
	return tally.EndedBy(rules)
}

// Room returns how many more slots the run may start now. Slots that wait for a restart count as in
// progress.
func Room(svc *clusterpb.Service, slots []Slot) int {
	limit := int(svc.GetSpec().GetReplicatedJob().GetMaxConcurrent())
	if limit == 0 {
		return math.MaxInt
	}
	for _, s := range slots {
		if s.Begun(svc) && !s.Completed(svc) && !s.failed(svc) {
			limit--
		}
	}
	return max(0, limit)
}

// surplusOfJob picks the slots of a job to remove. The "keep" argument is the number of slots that remain. It removes
// unfinished slots before completed ones, and higher numbers first.
func surplusOfJob(svc *clusterpb.Service, slots []Slot, keep uint32) []Slot {
	var completed, unfinished []Slot
	for _, s := range slots {
		if s.Completed(svc) {
			completed = append(completed, s)
		} else {
			unfinished = append(unfinished, s)
		}
	}
	return slices.Concat(completed, unfinished)[keep:]
}
