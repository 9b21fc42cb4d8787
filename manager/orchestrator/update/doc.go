// Package update rolls a changed spec out over the slots of a service, and rolls it back.
//
// It owns one decision: when an outdated task is replaced by an up-to-date one. Package fill handles slots that have
// no task to run, and gives such a slot the new spec once the rollout has reached the slot. The failure of any task
// with the new spec counts against the rollout, whichever package created the task.
//
// All progress is stored in the service's replicated UpdateStatus, so a new leader resumes
// mid-rollout, and the plan is a function of state and time alone. See DESIGN.md.
//
// The updater runs in one group with the other orchestrators that create tasks.
package update
