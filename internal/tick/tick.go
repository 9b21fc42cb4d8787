// Package tick aligns periodic checks to whole seconds, so that an idle process wakes once for all of them.
//
// All hosts share these instants. Do not use them to schedule messages between nodes, because the messages
// would arrive in bursts.
package tick

import "time"

// Delay shortens a period by less than a second, so that it ends on a whole second. It leaves a period of less than a
// second unchanged.
func Delay(period time.Duration) time.Duration {
	if period < time.Second {
		return period
	}
	return period - time.Duration(time.Now().Add(period).Nanosecond())
}

// After is like [time.After] for the [Delay] of a period.
func After(period time.Duration) <-chan time.Time { return time.After(Delay(period)) }
