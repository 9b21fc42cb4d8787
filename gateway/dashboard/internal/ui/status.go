package ui

import (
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

// ServiceStatus returns the status of a service.
func ServiceStatus(v *controlpb.ServiceView) Status {
	svc := v.GetService()
	switch state := svc.GetUpdate().GetState(); {
	case svc.GetPausedToZero():
		return Status{"paused", Idle}
	case spec.IsJob(svc.GetSpec()):
		return jobStatus(svc)
	case rollout.IsPaused(state):
		return Status{"rollout paused", Bad}
	case rollout.AwaitsPromotion(state):
		return Status{"canary", Warn}
	case rollout.IsUnderWay(state) && rollout.IsRollback(state):
		return Status{"rolling back", Warn}
	case rollout.IsUnderWay(state):
		return Status{"updating", Busy}
	case autoscale.Asleep(svc):
		return Status{"asleep", Idle}
	case v.GetDesired() == 0:
		return Status{"no replicas", Idle}
	case v.GetRunning() == 0:
		return Status{"down", Bad}
	case v.GetRunning() < v.GetDesired():
		return Status{"degraded", Warn}
	}
	return Status{"running", Good}
}

func jobStatus(svc *clusterpb.Service) Status {
	switch state := job.Current(svc.GetJob()).GetState(); {
	case job.IsOpen(svc):
		return Status{"running", Good}
	case state == job.Failed:
		return Status{"failed", Bad}
	case state == job.Completed:
		return Status{"completed", Idle}
	}
	return Status{"idle", Idle}
}

// TaskStatus returns the status of a task on its node n, which is nil if the task has no node.
func TaskStatus(t *clusterpb.Task, n *clusterpb.Node) Status {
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
