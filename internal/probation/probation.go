// Package probation defines when a restarted task has recovered, for "service why" and the dashboard. Without a
// probation, a crash loop would look healthy between two crashes.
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

// Period returns how long a task must run after consecutive exits to count as recovered. In a crash loop, it must run
// twice as long as its predecessor.
func Period(exits int, lifetime time.Duration) time.Duration {
	if !IsCrashLoop(exits, lifetime) {
		return Min
	}
	return min(max(Min, 2*lifetime), Max)
}
