package ui

import (
	"fmt"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// As in "service why", a restarted task has recovered once it has run for minProbation. After several exits, it must run
// twice as long as its predecessor, up to maxProbation. Otherwise a crash loop would look healthy between two crashes.
const (
	minProbation = 10 * time.Second
	maxProbation = 10 * time.Minute
)

// Crash describes a slot that has not recovered from the exit of a task. The zero value means no crash.
type Crash struct {
	// Count is the number of consecutive exits.
	Count int
	// Truncated is set if the task history ends before the first of these exits, so that Count is a lower limit.
	Truncated bool
	// Exited is the last task that exited. It is nil if it is no longer in the task history.
	Exited *clusterpb.Task
}

func (c Crash) status() Status {
	switch {
	case c.Count == 1:
		return Status{"exited, restarting", Bad}
	case c.Truncated:
		return Status{fmt.Sprintf("crashing, at least %d in a row", c.Count), Bad}
	}
	return Status{fmt.Sprintf("crashing, %d in a row", c.Count), Bad}
}

// Crashes maps the ID of the newest task of a slot to the slot's crash.
type Crashes map[string]Crash

// FindCrashes returns the crashes among tasks. The restart policy resets Task.attempt after a run of a few seconds, so a
// slower loop is found only if tasks includes the tasks that have exited.
func FindCrashes(tasks []*clusterpb.Task, now time.Time) Crashes {
	byID, replaced := make(map[string]*clusterpb.Task, len(tasks)), make(map[string]bool)
	for _, t := range tasks {
		byID[t.GetId()], replaced[t.GetPredecessor()] = t, true
	}
	found := make(Crashes)
	for _, t := range tasks {
		switch status := t.GetStatus(); {
		case InProbation(t, now):
			if c := crashBefore(t, byID); uptime(t, now) < probation(t, c) {
				found[t.GetId()] = c
			}
		case lifecycle.IsFailure(status.GetState()) && t.GetDesired() <= lifecycle.Running && !replaced[t.GetId()] &&
			now.Sub(status.GetAppliedAt().AsTime()) < minProbation: // its replacement is about to be created
			c := crashBefore(t, byID)
			c.Count, c.Exited = c.Count+1, t
			found[t.GetId()] = c
		}
	}
	return found
}

// InProbation reports whether a task is a restart and is young enough to be part of a crash loop.
func InProbation(t *clusterpb.Task, now time.Time) bool {
	return t.GetAttempt() > 0 && lifecycle.Wanted(t) && uptime(t, now) < maxProbation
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
		if before.GetSpecVersion() != t.GetSpecVersion() || lifetime(before) >= maxProbation {
			break
		}
		t = before
	}
	return c
}

func probation(t *clusterpb.Task, c Crash) time.Duration {
	switch {
	case c.Count == 1:
		return minProbation
	case c.Exited == nil: // the predecessor ran for less than the restart delay, or Task.attempt would be 1
		return max(minProbation, t.GetStartAfter().AsTime().Sub(t.GetCreatedAt().AsTime()))
	}
	return max(minProbation, 2*lifetime(c.Exited))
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
