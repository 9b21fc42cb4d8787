// Package fill is the replica reconciler. It keeps each service's slots filled: one per desired
// replica or, for a global service, one on each eligible node.
//
// It creates and removes slots, and replaces exited tasks according to the restart policy. It also moves a task off
// its node if the node is lost, is draining or no longer meets the task's constraints. The only slot decision outside
// this package is the replacement of outdated tasks. Package update handles that replacement, and may temporarily
// keep two tasks in a slot.
//
// A down node may only have lost its session. Its stateless tasks therefore keep their desired state until their
// replacements serve, and stay if the node returns first (see standby.go).
//
// Kubernetes pods follow their own rules, which package kubepod defines: they wait for a down node, a bare Pod is never
// moved, and a Job counts every lost pod as a failure.
//
// The reconciler runs in one group with the other orchestrators that create tasks (see control.Run), so that two
// orchestrators never fill the same slot based on the same state.
package fill
