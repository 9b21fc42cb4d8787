package ui

import (
	"cmp"
	"fmt"

	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/proto/autoscale"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
)

// Tone is the severity of a status, most severe first.
type Tone int

// The tones.
const (
	Bad Tone = iota
	Warn
	Busy
	Good
	Idle
)

// String returns the CSS class for the tone.
func (t Tone) String() string { return [...]string{"bad", "warn", "busy", "good", "idle"}[t] }

// Status describes a state in a word or two, so that meaning never depends on color alone.
type Status struct {
	Text string
	Tone Tone
}

// Troubled reports whether the status needs an operator's attention.
func (s Status) Troubled() bool { return s.Tone <= Warn }

// ServiceStatus returns the status of a service whose worst crash is c, which may be the zero value.
func (c Crash) ServiceStatus(v *controlpb.ServiceView) Status {
	switch svc := v.GetService(); {
	case c.Count == 0, svc.GetPausedToZero():
		return ServiceStatus(v)
	case rollout.IsOver(svc.GetUpdate().GetState()):
		return c.status()
	default:
		return Status{rolloutStatus(svc).Text + "; " + c.status().Text, Bad}
	}
}

// ServiceStatus returns the status of a service without regard to crash loops; see [Crash.ServiceStatus].
func ServiceStatus(v *controlpb.ServiceView) Status {
	switch svc := v.GetService(); {
	case svc.GetPausedToZero():
		return Status{"paused", Idle}
	case spec.IsJob(svc.GetSpec()):
		return RunStatus(job.Current(svc.GetJob()))
	case !rollout.IsOver(svc.GetUpdate().GetState()):
		return rolloutStatus(svc)
	case autoscale.Asleep(svc):
		return Status{"asleep", Idle}
	case v.GetDesired() == 0:
		return Status{"no replicas", Idle}
	case v.GetRunning() == 0:
		return Status{"down", Bad}
	case v.GetRunning() < v.GetDesired():
		return Status{"degraded", Warn}
	case UpdateFailed(svc):
		return Status{"rolled back", Warn}
	}
	return Status{"running", Good}
}

// UpdateFailed reports whether the last change of a service is an automatic rollback.
func UpdateFailed(svc *clusterpb.Service) bool {
	return len(svc.GetHistory()) > 0 && rollout.Previous(svc) == nil
}

// rolloutStatus returns the status of a service whose rollout is not over.
func rolloutStatus(svc *clusterpb.Service) Status {
	u, status := svc.GetUpdate(), Status{"updating", Busy}
	switch state := u.GetState(); {
	case rollout.IsPaused(state):
		return Status{"rollout paused", Bad}
	case rollout.AwaitsPromotion(state):
		return Status{"canary", Warn}
	case UpdateFailed(svc):
		status = Status{"rolling back", Bad}
	case rollout.IsRollback(state):
		status = Status{"rolling back", Warn}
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
		return Status{fmt.Sprintf("%s, %d failed", status.Text, failed), Bad}
	}
	if rollout.Overdue(u) != "" {
		return Status{status.Text + ", stalled", Bad}
	}
	return status
}

// RunStatus returns the status of a job's run, which is nil if the job has not run yet.
func RunStatus(r *clusterpb.JobRun) Status {
	if r == nil {
		return Status{"idle", Idle}
	}
	status := Status{docker.RunOutcome(r), Idle}
	switch r.GetState() {
	case job.Running:
		status.Tone = Good
	case job.Queued:
		status.Tone = Busy
	case job.Failed:
		status.Tone = Bad
	default:
	}
	return status
}

// TaskStatus returns the status of a task on its node n, which is nil if the task has no node.
func (c Crashes) TaskStatus(t *clusterpb.Task, n *clusterpb.Node) Status {
	switch state := t.GetStatus().GetState(); {
	case lifecycle.IsFailure(state):
		return Status{lifecycle.Name(state), Bad}
	case lifecycle.Ended(state):
		return Status{lifecycle.Name(state), Idle}
	case lifecycle.Down(n):
		return Status{"node down", Bad}
	case !lifecycle.Wanted(t) && state == lifecycle.Running:
		return Status{"draining", Warn}
	case !lifecycle.Wanted(t):
		return Status{"stopping", Warn}
	case c[t.GetId()].Count > 0:
		return c[t.GetId()].status()
	case t.GetStatus().GetHealth().GetState() == clusterpb.HealthStatus_STATE_UNHEALTHY:
		return Status{"unhealthy", Bad}
	case t.GetStatus().GetPaused():
		return Status{"paused", Warn}
	case lifecycle.Unready(t):
		return Status{"not ready", Warn}
	case state == lifecycle.Running:
		return Status{"running", Good}
	case state == lifecycle.Pending:
		return Status{"pending", Warn}
	default:
		return Status{lifecycle.Name(state), Busy}
	}
}

// NodeStatus returns the status of a node.
func NodeStatus(v *controlpb.NodeView) Status {
	words := docker.NodeOf(v)
	switch n := v.GetNode(); {
	case lifecycle.Down(n):
		return Status{string(words.Status.State), Bad}
	case !lifecycle.Well(n):
		return Status{string(words.Status.State), Warn}
	case !lifecycle.Active(n):
		return Status{string(words.Spec.Availability), Idle}
	}
	return Status{string(words.Status.State), Good}
}
