package view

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

// tone is the severity of a status, most severe first.
type tone int

const (
	bad tone = iota
	warn
	busy
	good
	idle
)

// String returns the CSS class for the tone.
func (t tone) String() string { return [...]string{"bad", "warn", "busy", "good", "idle"}[t] }

// status describes a state in a word or two, so that meaning never depends on color alone.
type status struct {
	Text string
	Tone tone
}

// Troubled reports whether the status needs an operator's attention.
func (s status) Troubled() bool { return s.Tone <= warn }

func serviceStatus(v *controlpb.ServiceView) status {
	svc := v.GetService()
	switch state := svc.GetUpdate().GetState(); {
	case svc.GetPausedToZero():
		return status{"paused", idle}
	case spec.IsJob(svc.GetSpec()):
		return jobStatus(svc)
	case rollout.IsPaused(state):
		return status{"rollout paused", bad}
	case rollout.AwaitsPromotion(state):
		return status{"canary", warn}
	case rollout.IsUnderWay(state) && rollout.IsRollback(state):
		return status{"rolling back", warn}
	case rollout.IsUnderWay(state):
		return status{"updating", busy}
	case autoscale.Asleep(svc):
		return status{"asleep", idle}
	case v.GetDesired() == 0:
		return status{"no replicas", idle}
	case v.GetRunning() == 0:
		return status{"down", bad}
	case v.GetRunning() < v.GetDesired():
		return status{"degraded", warn}
	}
	return status{"running", good}
}

func jobStatus(svc *clusterpb.Service) status {
	switch state := job.Current(svc.GetJob()).GetState(); {
	case job.IsOpen(svc):
		return status{"running", good}
	case state == job.Failed:
		return status{"failed", bad}
	case state == job.Completed:
		return status{"completed", idle}
	}
	return status{"idle", idle}
}

// taskStatus returns the status of a task on its node n, which is nil if the task has no node.
func taskStatus(t *clusterpb.Task, n *clusterpb.Node) status {
	switch state := t.GetStatus().GetState(); {
	case lifecycle.IsFailure(state):
		return status{lifecycle.Name(state), bad}
	case lifecycle.Ended(state):
		return status{lifecycle.Name(state), idle}
	case lifecycle.Down(n):
		return status{"node down", bad}
	case !lifecycle.Wanted(t) && state == lifecycle.Running:
		return status{"draining", warn}
	case !lifecycle.Wanted(t):
		return status{"stopping", warn}
	case t.GetStatus().GetHealth().GetState() == clusterpb.HealthStatus_STATE_UNHEALTHY:
		return status{"unhealthy", bad}
	case t.GetStatus().GetPaused():
		return status{"paused", warn}
	case lifecycle.Unready(t):
		return status{"not ready", warn}
	case state == lifecycle.Running:
		return status{"running", good}
	case state == lifecycle.Pending:
		return status{"pending", warn}
	default:
		return status{lifecycle.Name(state), busy}
	}
}

func nodeStatus(v *controlpb.NodeView) status {
	words := docker.NodeOf(v)
	switch n := v.GetNode(); {
	case lifecycle.Down(n):
		return status{string(words.Status.State), bad}
	case !lifecycle.Well(n):
		return status{string(words.Status.State), warn}
	case !lifecycle.Active(n):
		return status{string(words.Spec.Availability), idle}
	}
	return status{string(words.Status.State), good}
}
