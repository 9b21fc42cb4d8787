// Package fill is the replica reconciler. It keeps each service's slots filled: one per desired
// replica or, for a global service, one on each eligible node.
//
// It creates and removes slots, and replaces exited tasks according to the restart policy. It also
// moves tasks off nodes that are lost, draining or no longer meet their constraints. The only slot
// decision that it does not own is replacing outdated tasks. Package update does that, and may have
// two tasks in a slot in the meantime.
//
// It runs in one group with the other orchestrators that create tasks (see control.Run), so that no
// two of them fill one slot from the same state.
package fill
