package ingress

import (
	"time"

	"github.com/muster/muster/ingress/namespace"
	"github.com/muster/muster/ingress/ruleset"
)

// Fence cuts tasks off from the network at a deadline. Its rules are in the task's network namespace, so they are
// independent of the plane's desired state.
type Fence struct{ Plane *Plane }

// Set replaces the deadline of a task that has a network namespace.
func (f Fence) Set(taskID string, until time.Time) error {
	return namespace.In(f.Plane.cfg.netns(taskID), func() error { return ruleset.SetFence(until) })
}

// Remove removes the deadline of a task, if it has one.
func (f Fence) Remove(taskID string) error {
	if path := f.Plane.cfg.netns(taskID); namespace.Is(path) {
		return namespace.In(path, ruleset.RemoveFence)
	}
	return nil
}
