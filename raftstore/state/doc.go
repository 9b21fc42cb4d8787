// Package state is the cluster's replicated state machine. It defines the contents of a [State] and
// the effect of each change ([State.Apply]).
//
// The package is pure: a State must depend only on the log. It uses no clock except the command's
// timestamp, no random numbers and no I/O, and never depends on map iteration order. DESIGN.md
// explains the reasons and consequences.
package state
