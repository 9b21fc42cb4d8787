// Package probation defines when a restarted task has recovered, for "service why" and the dashboard. The task must
// first run for a probation period. Otherwise a crash loop would look healthy between two crashes.
package probation

import "time"

// The limits of a [Period].
const (
	Min = 10 * time.Second
	Max = 10 * time.Minute
)

// IsCrashLoop reports whether consecutive exits are a crash loop rather than isolated failures. lifetime is how long the
// last of these tasks ran.
func IsCrashLoop(exits int, lifetime time.Duration) bool { return exits > 1 && lifetime < Max }

// Period returns how long a task must run to count as recovered, after its predecessors have exited one after another.
// In a crash loop, the task must run twice as long as its last predecessor, within the limits Min and Max.
func Period(exits int, lifetime time.Duration) time.Duration {
	if !IsCrashLoop(exits, lifetime) {
		return Min
	}
	return min(max(Min, 2*lifetime), Max)
}
