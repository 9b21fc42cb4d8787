// Package trouble detects node conditions that keep a node from working, so that managers assign no tasks to the node
// and users can see why.
//
// Each dependency of the node has a [Check] that probes it. A hung dependency counts as failed and
// blocks only its own check.
package trouble
