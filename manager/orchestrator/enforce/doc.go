// Package enforce evicts tasks from nodes that no longer have the resources that the tasks reserve.
// These tasks stop before their replacements start, because their resources are gone. Package fill
// moves the tasks that can keep serving in the meantime.
//
// It creates tasks, so it runs in one group with the other orchestrators.
package enforce
