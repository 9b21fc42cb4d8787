package control

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/raftstore/state"
)

// Delta is the difference between two states.
type Delta struct {
	Before, After *state.State
	// Refs identifies the changed objects.
	Refs map[state.Ref]struct{}
	// Tasks has both versions of each changed task, by ID.
	Tasks map[string]TaskChange
}

// TaskChange holds two versions of a task. Before is nil if the task was created, and After is nil if it was deleted.
type TaskChange struct{ Before, After *clusterpb.Task }

// NewDelta returns the difference between two states that differ only in the given objects.
func NewDelta(before, after *state.State, refs map[state.Ref]struct{}) Delta {
	d := Delta{Before: before, After: after, Refs: refs, Tasks: make(map[string]TaskChange, len(refs))}
	for ref := range refs {
		if _, seen := d.Tasks[ref.ID]; seen || ref.Kind != state.KindTask {
			continue
		}
		var c TaskChange
		c.Before, _ = before.Task(ref.ID)
		c.After, _ = after.Task(ref.ID)
		if c.Before != c.After {
			d.Tasks[ref.ID] = c
		}
	}
	return d
}
