package service

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/spec"
)

var (
	// Jobs lists the jobs with their last result and their next run.
	Jobs = ui.Content{Template: Templates.Named("jobs"), Load: loadJobs, Refresh: ui.RefreshSlow}
	// Runs lists the runs of a job, newest first.
	Runs = ui.Content{Template: Templates.Named("runs"), Load: loadRuns, Refresh: ui.RefreshSlow}
)

type jobRow struct {
	Row
	Schedule, Next string
	// Last is the newest run that has ended, if any.
	Last *runRow
}

func (j jobRow) Texts() []string { return append(j.Row.Texts(), j.Schedule) }

type runRow struct {
	*clusterpb.JobRun
	Status                   ui.Status
	Cause, Duration, Command string
	Error                    string
	// Logs links to the logs of the run's first few tasks, failed tasks first.
	Logs []ui.Link
}

type runs struct {
	ui.List[runRow]
	NextRun string
	Job     *clusterpb.JobStatus
}

func loadJobs(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	all, err := listServices(ctx, r)
	if err != nil {
		return nil, err
	}
	rows, err := rowsOf(ctx, r, slices.DeleteFunc(all, func(v *controlpb.ServiceView) bool { return !spec.IsJob(v.GetService().GetSpec()) }))
	var jobs []jobRow
	for _, row := range rows {
		svc := row.View.GetService()
		j := jobRow{Row: row, Schedule: svc.GetSpec().GetJob().GetSchedule(), Next: nextRun(svc)}
		for _, run := range slices.Backward(svc.GetJob().GetRuns()) {
			if run.GetEndedAt() != nil {
				j.Last = new(runRowOf(run))
				break
			}
		}
		jobs = append(jobs, j)
	}
	return ui.Search(r, jobs), err
}

func nextRun(svc *clusterpb.Service) string {
	next := svc.GetJob().GetNextAt()
	if next == nil || svc.GetPausedToZero() {
		return ""
	}
	return human.InZone(next, svc.GetSpec().GetJob().GetTimeZone()) + ", " + ui.In(next, time.Now())
}

func runRowOf(run *clusterpb.JobRun) runRow {
	row := runRow{JobRun: run, Status: runOutcome(run), Cause: docker.RunTrigger(run), Command: printable(strings.Join(run.GetArgs(), " "))}
	if run.GetStartedAt() != nil {
		end := time.Now()
		if run.GetEndedAt() != nil {
			end = run.GetEndedAt().AsTime()
		}
		row.Duration = end.Sub(run.GetStartedAt().AsTime()).Round(time.Second).String()
	}
	return row
}

func loadRuns(_ context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	svc := s.Service
	if !spec.IsJob(svc.GetSpec()) {
		return nil, fmt.Errorf("service %s is %s: only jobs have runs: %w", s.Title, spec.Mode(svc.GetSpec()), errdefs.ErrNotFound)
	}
	byRun := make(map[uint64][]*clusterpb.Task)
	for _, t := range slices.SortedFunc(slices.Values(s.Tasks), failedFirst) {
		if t.GetNodeId() != "" {
			byRun[t.GetRun()] = append(byRun[t.GetRun()], t)
		}
	}
	var rows []runRow
	for _, run := range slices.Backward(job.All(svc.GetJob())) {
		row, tasks := runRowOf(run), byRun[run.GetNumber()]
		// Hide the run's command from a viewer's sign-in link, because a command may contain passwords.
		if r.Link == session.Viewer && row.Command != "" {
			row.Command = ui.Hidden
		}
		for _, t := range ui.First(maxNamed, tasks) {
			task := taskRowOf(s, TaskStatuses{}, t)
			row.Logs = append(row.Logs, ui.Link{Text: task.Name + " (" + task.Status.Text + ")", Path: "/tasks/" + task.ID + "/logs"})
			if run.GetState() != job.Completed {
				row.Error = cmp.Or(row.Error, job.TimeoutMessage(run), task.Error)
			}
		}
		if len(tasks) > maxNamed {
			span := url.Values{"since": {run.GetStartedAt().AsTime().Format(time.RFC3339Nano)}}
			if run.GetEndedAt() != nil {
				span.Set("until", run.GetEndedAt().AsTime().Format(time.RFC3339Nano))
			}
			row.Logs = append(row.Logs, ui.Link{Text: fmt.Sprintf("all %d tasks", len(tasks)), Path: s.Path + "/logs?" + span.Encode()})
		}
		rows = append(rows, row)
	}
	return runs{ui.Paginate(r, rows), nextRun(svc), svc.GetJob()}, nil
}

func failedFirst(a, b *clusterpb.Task) int {
	switch aFailed := lifecycle.IsFailure(a.GetStatus().GetState()); {
	case aFailed == lifecycle.IsFailure(b.GetStatus().GetState()):
		return human.CompareTasks(a, b)
	case aFailed:
		return -1
	}
	return 1
}
