// Package task drives the lifecycle of one task on a node: from assigned to running, and then to a
// terminal state, including draining and cleanup.
//
// A pure table ([step]) decides the next action. A [Controller] is one goroutine per task that
// performs the action on the executor and reports the result.
package task
