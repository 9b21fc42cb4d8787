package service

import (
	"context"
	"slices"
	"time"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/probation"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// maxProblems is the number of services that one page diagnoses.
	maxProblems = 3
	// diagnosisWait is how long a page waits for the first diagnosis of each service. A slower diagnosis appears with a
	// later refresh.
	diagnosisWait = 30 * time.Millisecond
)

// Problem adds the evidence to the findings of a service. The template "problems" renders a list of them.
type Problem struct {
	Row
	// Failure is the error of the task that failed last, and Logs links to its logs. Both may be empty.
	Failure string
	Logs    ui.Link
	// LastLines are those of the task that the diagnosis has examined.
	LastLines []string
}

// Problems returns the evidence of the first few rows that need attention. It does not fail, and returns within
// diagnosisWait.
func Problems(ctx context.Context, r *ui.Request, rows []Row) []Problem {
	waitCtx, cancel := context.WithTimeout(ctx, diagnosisWait)
	defer cancel()
	var problems []Problem
	var results []func(context.Context) ui.Diagnosis
	for _, row := range rows {
		if !row.Status.Troubled() || len(problems) == maxProblems {
			continue
		}
		p, svc := Problem{Row: row}, row.View.GetService()
		kind, objectID := whypb.Kind_KIND_SERVICE, svc.GetId()
		if t := row.failedTask(time.Now()); t != nil {
			p.Failure, p.Logs = describeFailure(t), ui.Link{Text: "Logs of the failed task", Path: "/tasks/" + t.GetId() + "/logs"}
			if row.wasRolledBack() { // the current tasks are healthy
				kind, objectID = whypb.Kind_KIND_TASK, t.GetId()
			}
		}
		problems = append(problems, p)
		results = append(results, r.Diagnose(ctx, kind, objectID, rollout.Present(svc).GetNumber()))
	}
	for i, result := range results {
		if d := result(waitCtx); d.GetVerdict() == whypb.Verdict_VERDICT_BROKEN { // any other verdict may predate the failure
			problems[i].LastLines = d.GetLastLines()
			if problems[i].wasRolledBack() { // the finding does not have the diagnosis of the failed task
				problems[i].Failure = d.GetSummary()
			}
		}
	}
	return slices.DeleteFunc(problems, func(p Problem) bool { return p.Failure == "" && len(p.LastLines) == 0 })
}

func (s Row) wasRolledBack() bool {
	return finding.CauseOf(s.Health.Findings[0].GetCode()) == whypb.Cause_CAUSE_ROLLED_BACK
}

// failedTask returns the newest task whose failure still matters, or nil. The row must have a finding.
func (s Row) failedTask(now time.Time) *clusterpb.Task {
	svc, statuses, isReplaced := s.View.GetService(), newTaskStatuses(ui.Findings{}, s.tasks), make(map[string]bool)
	for _, t := range slices.SortedFunc(slices.Values(s.tasks), lifecycle.NewestFirst) {
		if exited := statuses.exits(t).Exited; exited != nil {
			return exited
		}
		isCurrent := !isReplaced[pod.Slot(t)] && t.GetRun() == job.Current(svc.GetJob()).GetNumber()
		if failed := probation.Failure(t, now); failed != nil && (isCurrent || s.wasRolledBack()) {
			return failed
		}
		isReplaced[pod.Slot(t)] = true
	}
	return nil
}

func describeFailure(t *clusterpb.Task) string {
	if err := human.TaskError(t); err != "" {
		return pod.ShortName(t) + ": " + human.Printable(err)
	}
	return pod.ShortName(t) + ": " + human.TaskState(t, time.Now())
}
