package kubepod

import (
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// Attempt is the outcome so far of one slot of a Job.
type Attempt struct {
	// Failed is set if the slot's newest pod has failed, even if a rule ignores the failure.
	Failed bool
	// Failures is the number of the slot's failed pods that count toward the backoff limit.
	Failures uint32
	// Restarts is the number of the newest pod's restarts in place that count toward the backoff limit.
	Restarts uint32
	// Final is set if the slot has failed permanently, and FailsRun if a rule also fails the entire run.
	Final, FailsRun bool
}

// AttemptOf evaluates the newest task of a Job's slot. That task carries the slot's earlier failures, so the result does
// not depend on the task history.
func AttemptOf(svc *clusterpb.Service, t *clusterpb.Task) Attempt {
	state, rules := t.GetStatus().GetState(), svc.GetSpec().GetJob().GetRules().GetOnFailure()
	exited := lifecycle.IsFailure(state) && !lifecycle.Asked(t)
	// Rules need the exit codes, unless the node cannot report them.
	decided := len(rules) == 0 || lifecycle.Ended(state) || t.GetDesiredReason() == NodeDown
	a := Attempt{Failed: exited || Terminated(t) && decided, Failures: t.GetRestarted()}
	if t.GetSpec().GetRestart().GetInPlace() && (exited || lifecycle.Wanted(t)) {
		a.Restarts = pod.Restarts(t.GetStatus())
	}
	var action clusterpb.FailureRule_Action
	if i := slices.IndexFunc(rules, func(r *clusterpb.FailureRule) bool { return matches(r, t) }); i >= 0 {
		action = rules[i].GetAction()
	}
	if !a.Failed || action == clusterpb.FailureRule_ACTION_IGNORE {
		return a
	}
	a.Failures++
	a.FailsRun = action == clusterpb.FailureRule_ACTION_FAIL_RUN
	a.Final = a.FailsRun || action == clusterpb.FailureRule_ACTION_FAIL_SLOT || a.Failures+a.Restarts > t.GetSpec().GetRestart().GetMaxAttempts()
	return a
}

func matches(r *clusterpb.FailureRule, t *clusterpb.Task) bool {
	if r.GetDisruption() {
		return Terminated(t) && t.GetDesiredReason() != lifecycle.StoppedByUser && t.GetDesiredReason() != DeadlineExceeded
	}
	for i, c := range t.GetStatus().GetContainers() {
		selected := r.Container == nil || int(r.GetContainer()) == i
		if selected && c.GetExitCode() != 0 && slices.Contains(r.GetExitCodes(), c.GetExitCode()) != r.GetOtherCodes() {
			return true
		}
	}
	return false
}

// Tally accumulates the slots of a Job's run.
type Tally struct {
	// Completed and Failed are the numbers of the slots that have finished.
	Completed, Failed []uint32
	// Failures is the number of failed pods.
	Failures uint32

	restarts uint32
	failsRun bool
}

// Add counts a slot, given its tasks of all runs, newest first.
func (y *Tally) Add(svc *clusterpb.Service, run uint64, tasks []*clusterpb.Task) {
	var newest *clusterpb.Task
	for _, t := range tasks {
		switch {
		case t.GetRun() != run || t.GetServiceId() != svc.GetId() || t.GetDesired() >= lifecycle.Remove:
		case t.GetStatus().GetState() == lifecycle.Complete:
			y.Completed = append(y.Completed, t.GetSlot())
			y.Failures += t.GetRestarted()
			return
		case newest == nil:
			newest = t
		}
	}
	if newest == nil {
		return
	}
	if Terminated(newest) && job.Find(svc.GetJob(), run).GetState() == job.Completed { // stopped by a success rule
		y.Failures += newest.GetRestarted()
		return
	}
	a := AttemptOf(svc, newest)
	y.Failures += a.Failures
	y.restarts += a.Restarts
	y.failsRun = y.failsRun || a.FailsRun
	if a.Final {
		y.Failed = append(y.Failed, newest.GetSlot())
	}
}

// EndedBy returns the rule that ends the run, if any. A failure takes precedence over a success.
func (y *Tally) EndedBy(rules *clusterpb.JobRules) clusterpb.JobRun_Rule {
	switch {
	case y.failsRun:
		return clusterpb.JobRun_RULE_ON_FAILURE
	case y.Failures+y.restarts > rules.GetMaxFailures():
		return clusterpb.JobRun_RULE_MAX_FAILURES
	case rules.MaxFailedSlots != nil && len(y.Failed) > int(rules.GetMaxFailedSlots()):
		return clusterpb.JobRun_RULE_MAX_FAILED_SLOTS
	case slices.ContainsFunc(rules.GetSuccess(), y.meets):
		return clusterpb.JobRun_RULE_SUCCESS
	}
	return clusterpb.JobRun_RULE_UNSPECIFIED
}

func (y *Tally) meets(rule *clusterpb.SuccessRule) bool {
	var count uint32
	for _, slot := range y.Completed {
		contains := func(r *clusterpb.SuccessRule_Range) bool { return r.GetFirst() <= slot && slot <= r.GetLast() }
		if len(rule.GetSlots()) == 0 || slices.ContainsFunc(rule.GetSlots(), contains) {
			count++
		}
	}
	return count >= rule.GetCount()
}
