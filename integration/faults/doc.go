// Package faults is the fault suite: random schedules of faults hit an in-process cluster
// while clients read and write, and what they were told must be linearizable.
// docs/faults.md says how to run it, what it checks and what a seed fixes.
package faults
