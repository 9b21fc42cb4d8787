// Package runs decides when the runs of a job start and end. It records their outcome, enforces
// their timeout, follows the schedule, processes the queue, and deletes old runs. Package fill creates
// the tasks of the current run.
//
// Each scheduled time fires once, even across leader changes. One change both creates the run and marks the scheduled
// time as handled. That change is skipped if the job's status has changed since the change was planned.
package runs
