package service

import (
	"cmp"
	"fmt"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// serviceStatus returns the status of a service whose worst crash is c, which may be the zero value.
func (c Crash) serviceStatus(v *controlpb.ServiceView) ui.Status {
	switch svc := v.GetService(); {
	case c.Count == 0, svc.GetPausedToZero():
		return StatusOf(v)
	case rollout.IsOver(svc.GetUpdate().GetState()):
		return c.status()
	default:
		return ui.Status{Text: rolloutStatus(svc).Text + "; " + c.status().Text, Tone: ui.Bad}
	}
}

// StatusOf returns the status of a service without regard to crash loops.
func StatusOf(v *controlpb.ServiceView) ui.Status {
	switch svc := v.GetService(); {
	case svc.GetPausedToZero():
		return ui.Status{Text: "paused", Tone: ui.Idle}
	case spec.IsJob(svc.GetSpec()):
		return runStatus(job.Current(svc.GetJob()))
	case !rollout.IsOver(svc.GetUpdate().GetState()):
		return rolloutStatus(svc)
	case autoscale.Asleep(svc):
		return ui.Status{Text: "asleep", Tone: ui.Idle}
	case v.GetDesired() == 0:
		return ui.Status{Text: "no replicas", Tone: ui.Idle}
	case v.GetRunning() == 0:
		return ui.Status{Text: "down", Tone: ui.Bad}
	case v.GetRunning() < v.GetDesired():
		return ui.Status{Text: "degraded", Tone: ui.Warn}
	case updateFailed(svc):
		return ui.Status{Text: "rolled back", Tone: ui.Warn}
	}
	return ui.Status{Text: "running", Tone: ui.Good}
}

// updateFailed reports whether the last change of a service is an automatic rollback.
func updateFailed(svc *clusterpb.Service) bool {
	return len(svc.GetHistory()) > 0 && rollout.Previous(svc) == nil
}

// rolloutStatus returns the status of a service whose rollout is not over.
func rolloutStatus(svc *clusterpb.Service) ui.Status {
	u, status := svc.GetUpdate(), ui.Status{Text: "updating", Tone: ui.Busy}
	switch state := u.GetState(); {
	case rollout.IsPaused(state):
		return ui.Status{Text: "rollout paused", Tone: ui.Bad}
	case rollout.AwaitsPromotion(state):
		return ui.Status{Text: "canary", Tone: ui.Warn}
	case updateFailed(svc):
		status = ui.Status{Text: "rolling back", Tone: ui.Bad}
	case rollout.IsRollback(state):
		status = ui.Status{Text: "rolling back", Tone: ui.Warn}
	}
	updated := 0
	for _, p := range u.GetProgress() {
		if !p.GetFailed() && cmp.Or(p.GetRunningAt(), p.GetDoneAt()) != nil {
			updated++
		}
	}
	if u.GetSlots() > 0 {
		status.Text += fmt.Sprintf(" %d/%d", updated, max(int(u.GetSlots()), len(u.GetProgress())))
	}
	if failed := rollout.Failed(u); failed > 0 {
		return ui.Status{Text: fmt.Sprintf("%s, %d failed", status.Text, failed), Tone: ui.Bad}
	}
	if rollout.Overdue(u) != "" {
		return ui.Status{Text: status.Text + ", stalled", Tone: ui.Bad}
	}
	return status
}

// runStatus returns the status of a job's run r. If the job has not run yet, r is nil.
func runStatus(r *clusterpb.JobRun) ui.Status {
	if r == nil {
		return ui.Status{Text: "idle", Tone: ui.Idle}
	}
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

// TaskStatus returns the status of a task on its node n, which is nil if the task has no node.
func (c Crashes) TaskStatus(t *clusterpb.Task, n *clusterpb.Node) ui.Status {
	switch state := t.GetStatus().GetState(); {
	case lifecycle.IsFailure(state):
		return ui.Status{Text: lifecycle.Name(state), Tone: ui.Bad}
	case lifecycle.Ended(state):
		return ui.Status{Text: lifecycle.Name(state), Tone: ui.Idle}
	case lifecycle.Down(n):
		return ui.Status{Text: "node down", Tone: ui.Bad}
	case !lifecycle.Wanted(t) && state == lifecycle.Running:
		return ui.Status{Text: "draining", Tone: ui.Warn}
	case !lifecycle.Wanted(t):
		return ui.Status{Text: "stopping", Tone: ui.Warn}
	case c[t.GetId()].Count > 0:
		return c[t.GetId()].status()
	case t.GetStatus().GetHealth().GetState() == clusterpb.HealthStatus_STATE_UNHEALTHY:
		return ui.Status{Text: "unhealthy", Tone: ui.Bad}
	case t.GetStatus().GetPaused():
		return ui.Status{Text: "paused", Tone: ui.Warn}
	case lifecycle.Unready(t):
		return ui.Status{Text: "not ready", Tone: ui.Warn}
	case state == lifecycle.Running:
		return ui.Status{Text: "running", Tone: ui.Good}
	case state == lifecycle.Pending:
		return ui.Status{Text: "pending", Tone: ui.Warn}
	default:
		return ui.Status{Text: lifecycle.Name(state), Tone: ui.Busy}
	}
}
