package service

import (
	"fmt"
	"time"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/finding/probation"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Crash describes a slot that has not recovered from the exit of a task. The zero value means no crash.
type Crash probation.Exits

func (c Crash) status() ui.Status {
	switch failure := c.startFailure(); {
	case failure != "":
		return ui.Status{Text: failure + ", retrying", Tone: ui.Bad}
	case c.Count == 1:
		return ui.Status{Text: "exited, restarting", Tone: ui.Bad}
	case c.Truncated:
		return ui.Status{Text: fmt.Sprintf("crashing, at least %d in a row", c.Count), Tone: ui.Bad}
	}
	return ui.Status{Text: fmt.Sprintf("crashing, %d in a row", c.Count), Tone: ui.Bad}
}

// startFailure names the failure if the last task was rejected before its containers started. Otherwise it returns "".
func (c Crash) startFailure() string {
	if c.Exited.GetStatus().GetState() != lifecycle.Rejected {
		return ""
	}
	switch c.Exited.GetStatus().GetFailure() {
	case clusterpb.TaskStatus_FAILURE_IMAGE_NOT_FOUND, clusterpb.TaskStatus_FAILURE_REGISTRY_DENIED, clusterpb.TaskStatus_FAILURE_REGISTRY_UNAVAILABLE:
		return "image pull failed"
	default:
		return "failed to start"
	}
}

// Crashes maps the ID of the newest task of a slot to the slot's crash.
type Crashes map[string]Crash

// findCrashes returns the crashes among tasks. A slow crash loop is found only if the list includes the exited tasks.
func findCrashes(tasks []*clusterpb.Task, now time.Time) Crashes {
	byID, replaced := make(map[string]*clusterpb.Task, len(tasks)), make(map[string]bool)
	for _, t := range tasks {
		byID[t.GetId()], replaced[t.GetPredecessor()] = t, true
	}
	lookup := func(id string) (*clusterpb.Task, bool) { return byID[id], byID[id] != nil }
	found := make(Crashes)
	for _, t := range tasks {
		switch status := t.GetStatus(); {
		case probation.Applies(t, now):
			if exits, recovered := probation.Check(t, lookup, now); !recovered {
				found[t.GetId()] = Crash(exits)
			}
		case lifecycle.IsFailure(status.GetState()) && t.GetDesired() <= lifecycle.Running && !replaced[t.GetId()] &&
			now.Sub(status.GetAppliedAt().AsTime()) < probation.Min:
			// The task has just failed, and its replacement is about to be created.
			exits, _ := probation.Check(t, lookup, now)
			found[t.GetId()] = Crash{Count: exits.Count + 1, Truncated: exits.Truncated, Exited: t}
		}
	}
	return found
}
