// Package plan computes each node's desired state from a cluster state, and the delta from one such
// plan to the next. It is pure: no goroutines, no clock and no network. Its locks protect only caches.
//
// [First] builds the plan for a state, and [Plan.Next] derives a later plan from the changes.
// [Plan.Set] returns one node's desired state. [Set.Full] and [Set.Since] return the messages that
// carry it.
package plan
