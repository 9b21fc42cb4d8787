// Package wait provides the parts of a retry or reconcile loop: backoff, a sleep that a context
// interrupts, and a non-blocking wake-up.
package wait

import (
	"context"
	"time"
)

// Sleep waits for d and returns true, or returns false as soon as ctx is done. If d is not
// positive, it only checks ctx.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Tick is the period of the daemon's most frequent timers.
const Tick = 250 * time.Millisecond

// UntilTick returns the time until the wall clock next reaches a multiple of period. Loops that sleep for it share
// their wake-ups. Waking an idle process costs more than most periodic checks.
func UntilTick(period time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(period).Add(period).Sub(now)
}

// UntilNextRound returns the time until the next round of a loop whose last round began at start. The period counts from
// the whole second before start, so loops share their wake-ups as with [UntilTick]. Unlike there, a round that overruns
// its period is followed immediately, and no interval is more than a second short.
func UntilNextRound(start time.Time, period time.Duration) time.Duration {
	return period - time.Since(start) - time.Duration(start.Nanosecond())
}

// Signal wakes a goroutine that receives from it. Create it with NewSignal.
type Signal chan struct{}

// NewSignal returns a Signal with no pending notification.
func NewSignal() Signal { return make(Signal, 1) }

// Notify wakes the receiver without blocking. Notifications are coalesced until one is received.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}
