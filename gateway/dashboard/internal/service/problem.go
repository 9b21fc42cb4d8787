package service

import (
	"context"
	"time"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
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

// Problem explains why a service needs attention. The template "problems" renders a list of them.
type Problem struct {
	Row
	// Cause is the summary of the diagnosis or, without one, the error of the failed task.
	Cause string
	// Diagnosis is empty unless a fault was found.
	Diagnosis ui.Diagnosis
	// Logs links to the logs of the failed task, if there is one.
	Logs ui.Link
}

// Problems explains the first few rows that need attention. It does not fail, and returns within diagnosisWait.
func Problems(ctx context.Context, r *ui.Request, rows []Row) (problems []Problem) {
	waitCtx, cancel := context.WithTimeout(ctx, diagnosisWait)
	defer cancel()
	var unhealthy []Row
	var results []func(context.Context) ui.Diagnosis
	for _, row := range rows {
		svc := row.View.GetService()
		if !row.Status.Troubled() || row.crash.Count == 0 && rollout.AwaitsPromotion(svc.GetUpdate().GetState()) {
			continue
		}
		kind, objectID := whypb.Kind_KIND_SERVICE, svc.GetId()
		if row.crash.Count == 0 && updateFailed(svc) && row.failed != nil && row.View.GetRunning() >= row.View.GetDesired() {
			// The current tasks are healthy, so diagnose the failed task that caused the rollback.
			row.crash.Exited, kind, objectID = row.failed, whypb.Kind_KIND_TASK, row.failed.GetId()
		} else if row.crash.Count == 0 && row.givenUp {
			row.crash.Exited = row.failed
		}
		unhealthy, results = append(unhealthy, row), append(results, r.Diagnose(ctx, kind, objectID, rollout.Present(svc).GetNumber()))
		if len(unhealthy) == maxProblems {
			break
		}
	}
	for i, row := range unhealthy {
		if p := problemOf(row, results[i](waitCtx)); p.Cause != "" || row.crash.Count > 0 {
			problems = append(problems, p)
		}
	}
	return problems
}

func problemOf(row Row, d ui.Diagnosis) Problem {
	p := Problem{Row: row}
	if t := row.crash.Exited; t != nil {
		p.Cause = pod.ShortName(t) + ": " + human.TaskState(t, time.Now())
		if err := human.TaskError(t); err != "" {
			p.Cause = pod.ShortName(t) + ": " + human.Printable(err)
		}
		p.Logs = ui.Link{Text: "Logs of the failed task", Path: "/tasks/" + t.GetId() + "/logs"}
	}
	if d.GetVerdict() == whypb.Verdict_VERDICT_BROKEN { // any other verdict may predate the failure
		p.Cause, p.Diagnosis = d.GetSummary(), d
	}
	return p
}
