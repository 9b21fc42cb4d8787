package service

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding/probation"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// TaskStatuses describes tasks. Tasks have no findings, so a task that does not serve gets the tone of the findings of
// its service or its node.
type TaskStatuses struct {
	findings ui.Findings
	byID     map[string]*clusterpb.Task
}

// newTaskStatuses recognizes a slow crash loop only if tasks includes the exited tasks.
func newTaskStatuses(findings ui.Findings, tasks []*clusterpb.Task) TaskStatuses {
	s := TaskStatuses{findings: findings, byID: make(map[string]*clusterpb.Task, len(tasks))}
	for _, t := range tasks {
		s.byID[t.GetId()] = t
	}
	return s
}

// LoadTaskStatuses describes tasks that may belong to different services. It fetches the predecessors of the tasks
// that were restarted recently, which may be on other nodes.
func LoadTaskStatuses(ctx context.Context, r *ui.Request, tasks []*clusterpb.Task) TaskStatuses {
	var restarted []string
	now := time.Now()
	for _, t := range tasks {
		if probation.Applies(t, now) {
			restarted = append(restarted, t.GetServiceId())
		}
	}
	more, _ := tasksOf(ctx, r, restarted) // fast crash loops are found even if this fails
	return newTaskStatuses(r.Findings(), slices.Concat(more, tasks))
}

func (s TaskStatuses) lookup(id string) (*clusterpb.Task, bool) { return s.byID[id], s.byID[id] != nil }

// exits returns the exits from which a task has not recovered yet.
func (s TaskStatuses) exits(t *clusterpb.Task) probation.Exits {
	if now := time.Now(); probation.Applies(t, now) {
		if exits, recovered := probation.Check(t, s.lookup, now); !recovered {
			return exits
		}
	}
	return probation.Exits{}
}

// Of returns the status of a task on its node n, which is nil if the task has no node.
func (s TaskStatuses) Of(t *clusterpb.Task, n *clusterpb.Node) ui.Status {
	health := s.findings.OfService(t.GetServiceId(), t.GetServiceName())
	fault := func(text string) ui.Status { return health.Tint(ui.Status{Text: text, Tone: ui.Muted}) }
	switch state, exits := t.GetStatus().GetState(), s.exits(t); {
	case lifecycle.IsFailure(state):
		return fault(lifecycle.Name(state))
	case lifecycle.Ended(state):
		return ui.Status{Text: lifecycle.Name(state), Tone: ui.Idle}
	case lifecycle.Down(n):
		return s.findings.OfNode(n.GetId()).Tint(ui.Status{Text: "node down", Tone: ui.Muted})
	case !lifecycle.Wanted(t) && state == lifecycle.Running:
		return ui.Status{Text: "draining", Tone: ui.Busy}
	case !lifecycle.Wanted(t):
		return ui.Status{Text: "stopping", Tone: ui.Busy}
	case probation.AwaitsNextRun(t, s.lookup, time.Now()):
		return awaitingNextRun
	case exits.Count > 0:
		return fault(describeExits(exits))
	case t.GetStatus().GetHealth().GetState() == clusterpb.HealthStatus_STATE_UNHEALTHY:
		return fault("unhealthy")
	case t.GetStatus().GetPaused():
		return fault("paused")
	case lifecycle.Unready(t):
		return fault("not ready")
	case state == lifecycle.Pending:
		return fault("pending")
	case state == lifecycle.Running:
		return s.running(t, health)
	default:
		return ui.Status{Text: lifecycle.Name(state), Tone: ui.Busy}
	}
}

// running returns the status of a task that serves. A fault inside a task has the task's node as its key.
func (TaskStatuses) running(t *clusterpb.Task, health ui.Health) ui.Status {
	inside := health.Where(func(f *clusterpb.Finding) bool { return f.GetKey() == t.GetNodeId() })
	return inside.Annotate(ui.Status{Text: "running", Tone: ui.Good})
}

func describeExits(e probation.Exits) string {
	switch last := e.Exited.GetStatus(); {
	case last.GetState() == lifecycle.Rejected && isPullFailure(last.GetFailure()):
		return "image pull failed, retrying"
	case last.GetState() == lifecycle.Rejected:
		return "failed to start, retrying"
	case e.Count == 1:
		return "exited, restarting"
	case e.Truncated:
		return fmt.Sprintf("crashing, at least %d in a row", e.Count)
	}
	return fmt.Sprintf("crashing, %d in a row", e.Count)
}

func isPullFailure(f clusterpb.TaskStatus_Failure) bool {
	return f == clusterpb.TaskStatus_FAILURE_IMAGE_NOT_FOUND || f == clusterpb.TaskStatus_FAILURE_REGISTRY_DENIED ||
		f == clusterpb.TaskStatus_FAILURE_REGISTRY_UNAVAILABLE
}
