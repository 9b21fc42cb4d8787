package service

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding/probation"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// awaitingNextRun is the state of a service or a task that has exited with status 0, until its restart delay has passed.
var awaitingNextRun = ui.Status{Text: "waiting for the next run", Tone: ui.Idle}

// statusOf returns the most severe finding of a service, or else its state. A rollout in progress is always named.
func statusOf(v *controlpb.ServiceView, health ui.Health, tasks []*clusterpb.Task) ui.Status {
	switch svc := v.GetService(); {
	case svc.GetPausedToZero():
		return health.Annotate(ui.Status{Text: "paused", Tone: ui.Idle})
	case spec.IsJob(svc.GetSpec()):
		return health.Rate(jobState(job.Current(svc.GetJob())))
	case !rollout.IsOver(svc.GetUpdate().GetState()):
		return health.Annotate(ui.Status{Text: describeRollout(svc), Tone: ui.Busy})
	case autoscale.Asleep(svc):
		return health.Rate(ui.Status{Text: "asleep", Tone: ui.Idle})
	case v.GetDesired() == 0:
		return health.Rate(ui.Status{Text: "no replicas", Tone: ui.Idle})
	case isShort(v):
		return health.Rate(shortfallState(v, tasks, time.Now()))
	}
	return health.Rate(ui.Status{Text: "running", Tone: ui.Good})
}

// isShort reports whether fewer tasks run than a service desires.
func isShort(v *controlpb.ServiceView) bool {
	return v.GetRunning() < v.GetDesired() && !spec.IsJob(v.GetService().GetSpec())
}

// shortfallState describes why replicas do not run.
func shortfallState(v *controlpb.ServiceView, tasks []*clusterpb.Task, now time.Time) ui.Status {
	var idle, completed uint32
	isPending, seen := false, make(map[string]bool)
	for _, t := range slices.SortedFunc(slices.Values(tasks), lifecycle.NewestFirst) {
		switch state := t.GetStatus().GetState(); {
		case probation.AwaitsNextRun(t, probation.Among(tasks), now):
			idle++
		case !seen[pod.Slot(t)] && lifecycle.GivenUp(t) && state == lifecycle.Complete:
			completed++
		case lifecycle.Wanted(t) && state == lifecycle.Pending:
			isPending = true
		}
		seen[pod.Slot(t)] = true
	}
	switch missing := v.GetDesired() - v.GetRunning(); {
	case completed >= v.GetDesired():
		return ui.Status{Text: "completed", Tone: ui.Idle}
	case idle > 0 && idle+completed >= missing:
		return awaitingNextRun
	case completed >= missing:
		return ui.Status{Text: fmt.Sprintf("running, %d completed", completed), Tone: ui.Good}
	case isPending:
		return ui.Status{Text: "pending", Tone: ui.Busy}
	}
	return ui.Status{Text: "starting", Tone: ui.Busy}
}

// describeRollout returns the state of a rollout that is not over.
func describeRollout(svc *clusterpb.Service) string {
	u, text := svc.GetUpdate(), "updating"
	switch state := u.GetState(); {
	case rollout.IsPaused(state):
		return "rollout paused"
	case rollout.AwaitsPromotion(state):
		return "canary"
	case rollout.IsRollback(state):
		text = "rolling back"
	}
	updated := 0
	for _, p := range u.GetProgress() {
		if !p.GetFailed() && cmp.Or(p.GetRunningAt(), p.GetDoneAt()) != nil {
			updated++
		}
	}
	if u.GetSlots() > 0 {
		text += fmt.Sprintf(" %d/%d", updated, max(int(u.GetSlots()), len(u.GetProgress())))
	}
	if failed := rollout.Failed(u); failed > 0 {
		return fmt.Sprintf("%s, %d failed", text, failed)
	}
	if rollout.Overdue(u) != "" {
		return text + ", stalled"
	}
	return text
}

// jobState returns the state of a job with the latest run r, which is nil if the job has not run yet.
func jobState(r *clusterpb.JobRun) ui.Status {
	if r == nil {
		return ui.Status{Text: "idle", Tone: ui.Idle}
	}
	state := runOutcome(r)
	if state.Troubled() {
		state.Tone = ui.Muted
	}
	return state
}

// runOutcome returns the record of a run.
func runOutcome(r *clusterpb.JobRun) ui.Status {
	status := ui.Status{Text: docker.RunOutcome(r), Tone: ui.Idle}
	switch r.GetState() {
	case job.Running:
		status.Tone = ui.Good
	case job.Queued:
		status.Tone = ui.Busy
	case job.Failed:
		status.Tone = ui.Bad
	default:
	}
	return status
}
