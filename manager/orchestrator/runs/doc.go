// Package runs decides when the runs of a job begin and end: it records their
// outcome, follows the schedule, works off the queue, and forgets old runs. The
// tasks of the current run are created by package fill.
//
// A time of the schedule fires once, whoever leads. The run and the fact that its
// time was dealt with are one change, which is skipped when the job's status is no
// longer the one it was made from.
package runs
