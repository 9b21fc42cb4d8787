// Package trouble keeps the list of a node's findings. Every report of the node's health is a view of that list.
//
// Each dependency of the node has a [Check] that probes it. A hung dependency counts as failed and
// blocks only its own check. Managers assign no tasks to the node while a check fails that is not a warning.
package trouble
