// Package pod defines a task's name, its containers, their start order, their combined reservations
// and their resolved images.
//
// The main container is first in both the spec and the status. The task ends when the main container exits. The
// others are init containers and sidecars.
package pod

import (
	"strconv"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Name returns the full name of a task: SERVICE.SLOT.ID.
func Name(t *clusterpb.Task) string { return ShortName(t) + "." + TaskID(t.GetId()) }

// ShortID returns the first 8 characters of a task's ID.
func ShortID(t *clusterpb.Task) string {
	id := TaskID(t.GetId())
	return id[:min(len(id), 8)]
}

// FullName returns the name of a task's container: the task's [Name], followed by .CONTAINER unless
// it is the main one.
func FullName(t *clusterpb.Task, c *clusterpb.ContainerSpec) string {
	return ContainerID(Name(t), c.GetName())
}

// ShortName returns the display name of a task: SERVICE.SLOT.
func ShortName(t *clusterpb.Task) string { return t.GetServiceName() + "." + Slot(t) }

// Slot returns the name of a task's slot: its number or, in a global service, the ID of its node.
func Slot(t *clusterpb.Task) string {
	if t.GetSlotNodeId() != "" {
		return t.GetSlotNodeId()
	}
	return strconv.FormatUint(uint64(t.GetSlot()), 10)
}

// Main returns the main container, or nil when the spec has none.
func Main(t *clusterpb.TaskSpec) *clusterpb.ContainerSpec { return At(t, 0) }

// Image returns the reference that nodes pull for the main container, with the digest if the image
// was resolved.
func Image(t *clusterpb.TaskSpec, resolved []*clusterpb.ResolvedImage) string {
	return Pinned(resolved, Main(t).GetImage())
}

// MainStatus returns the status of the main container, or nil before it was started.
func MainStatus(s *clusterpb.TaskStatus) *clusterpb.ContainerStatus { return StatusAt(s, 0) }

func at[T any](list []*T, i int) *T {
	if i >= len(list) {
		return nil
	}
	return list[i]
}
