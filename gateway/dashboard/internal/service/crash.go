package service

import (
	"fmt"
	"time"

	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/probation"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Crash describes a slot that has not recovered from the exit of a task. The zero value means no crash.
type Crash struct {
	// Count is the number of consecutive exits.
	Count int
	// Truncated is set if the task history ends before the first of these exits, so that Count is a lower bound.
	Truncated bool
	// Exited is the last task that exited. It is nil if it is no longer in the task history.
	Exited *clusterpb.Task
}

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

// findCrashes returns the crashes among tasks. The restart policy resets Task.attempt after a run of a few seconds, so
// Task.attempt reveals only fast crash loops. A slower crash loop is found only if the list includes the exited tasks.
func findCrashes(tasks []*clusterpb.Task, now time.Time) Crashes {
	byID, replaced := make(map[string]*clusterpb.Task, len(tasks)), make(map[string]bool)
	for _, t := range tasks {
		byID[t.GetId()], replaced[t.GetPredecessor()] = t, true
	}
	found := make(Crashes)
	for _, t := range tasks {
		switch status := t.GetStatus(); {
		case inProbation(t, now):
			if c := crashBefore(t, byID); uptime(t, now) < probationOf(t, c) {
				found[t.GetId()] = c
			}
		case lifecycle.IsFailure(status.GetState()) && t.GetDesired() <= lifecycle.Running && !replaced[t.GetId()] &&
			now.Sub(status.GetAppliedAt().AsTime()) < probation.Min:
			// The task has just failed, and its replacement is about to be created.
			c := crashBefore(t, byID)
			c.Count, c.Exited = c.Count+1, t
			found[t.GetId()] = c
		}
	}
	return found
}

// inProbation reports whether a task was created by a restart and is young enough to be part of a crash loop.
func inProbation(t *clusterpb.Task, now time.Time) bool {
	return t.GetAttempt() > 0 && lifecycle.Wanted(t) && uptime(t, now) < probation.Max
}

// crashBefore counts the consecutive exits that precede t.
func crashBefore(t *clusterpb.Task, byID map[string]*clusterpb.Task) (c Crash) {
	for t.GetAttempt() > 0 {
		before := byID[t.GetPredecessor()]
		if before == nil || !lifecycle.EndedByItself(before.GetStatus().GetState()) {
			c.Count, c.Truncated = c.Count+int(t.GetAttempt()), t.GetRestarted() > t.GetAttempt()
			break
		}
		if c.Count++; c.Exited == nil {
			c.Exited = before
		}
		if before.GetSpecVersion() != t.GetSpecVersion() || lifetime(before) >= probation.Max {
			break
		}
		t = before
	}
	return c
}

// probationOf returns how long t must run before its slot counts as recovered from the crash c.
func probationOf(t *clusterpb.Task, c Crash) time.Duration {
	if c.startFailure() != "" && t.GetRunningAt() != nil {
		return 0
	}
	if c.Count > 1 && c.Exited == nil {
		// The predecessor is no longer in the history, so use the restart delay as an upper bound for its lifetime.
		// After a longer run, Task.attempt would be 1.
		return max(probation.Min, t.GetStartAfter().AsTime().Sub(t.GetCreatedAt().AsTime()))
	}
	return probation.Period(c.Count, lifetime(c.Exited))
}

// lifetime returns how long a task ran before it ended.
func lifetime(t *clusterpb.Task) time.Duration {
	return uptime(t, t.GetStatus().GetAppliedAt().AsTime())
}

func uptime(t *clusterpb.Task, until time.Time) time.Duration {
	if t.GetRunningAt() == nil {
		return 0
	}
	return until.Sub(t.GetRunningAt().AsTime())
}
