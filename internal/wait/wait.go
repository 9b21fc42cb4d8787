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

// UntilTick returns the time until the wall clock next reaches a multiple of period. Loops that sleep for it share
// their wake-ups. Waking an idle process costs more than most periodic checks.
func UntilTick(period time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(period).Add(period).Sub(now)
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
