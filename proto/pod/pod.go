// Package pod knows what a task is called, which containers it has, in which
// order they run, what they reserve together and what their images stand for.
//
// The main container is the first of the spec, and the first of the status.
// The task ends when it ends. The others are init containers and sidecars.
package pod

import (
	"strconv"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Name is what a task is called: SERVICE.SLOT.ID.
func Name(t *clusterpb.Task) string { return ShortName(t) + "." + TaskID(t.GetId()) }

// FullName is what a container of a task is called: the task's [Name], followed by
// .CONTAINER unless it is the main one.
func FullName(t *clusterpb.Task, c *clusterpb.ContainerSpec) string {
	return ContainerID(Name(t), c.GetName())
}

// ShortName is what people call a task: SERVICE.SLOT.
func ShortName(t *clusterpb.Task) string { return t.GetServiceName() + "." + Slot(t) }

// Slot is what a task's slot is called: its number or, in a global service, the
// id of its node.
func Slot(t *clusterpb.Task) string {
	if t.GetSlotNodeId() != "" {
		return t.GetSlotNodeId()
	}
	return strconv.FormatUint(uint64(t.GetSlot()), 10)
}

// Main returns the main container, or nil when the spec has none.
func Main(t *clusterpb.TaskSpec) *clusterpb.ContainerSpec { return At(t, 0) }

// Image returns what nodes fetch for the main container: its image with the
// digest it was resolved to, if it was.
func Image(t *clusterpb.TaskSpec, resolved []*clusterpb.ResolvedImage) string {
	return Pinned(resolved, Main(t).GetImage())
}

// MainStatus returns what is known about the main container, or nil before it
// was started.
func MainStatus(s *clusterpb.TaskStatus) *clusterpb.ContainerStatus { return StatusAt(s, 0) }

func at[T any](list []*T, i int) *T {
	if i >= len(list) {
		return nil
	}
	return list[i]
}
