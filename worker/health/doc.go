// Package health runs the health checks of tasks.
//
// [Tracker] is the pure part: it applies Docker's rules for start period and retries to one result
// at a time. [Checker] runs the checks on schedule.
package health
