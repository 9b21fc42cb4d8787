// Package enforce evicts tasks from nodes that can no longer cover the tasks' resource reservations. These tasks stop
// before their replacements start, because their resources are gone. Package fill handles the other moves, in which a
// task can keep serving until its replacement starts.
//
// The enforcer creates tasks, so it runs in one group with the other orchestrators.
package enforce
