package wait

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// Backoff is a sequence of exponentially growing delays. It is not safe for concurrent use.
type Backoff struct{ delays backoff.ExponentialBackOff }

// Jittered returns a Backoff that grows from first to limit by a factor of 1.5. Each delay varies
// randomly by up to 50% in either direction, so it can exceed limit.
func Jittered(first, limit time.Duration) *Backoff {
	return Exact(first, limit).WithFactor(1.5).WithJitter(0.5)
}

// Exact returns a Backoff that doubles from first to limit, without jitter.
func Exact(first, limit time.Duration) *Backoff {
	return &Backoff{backoff.ExponentialBackOff{InitialInterval: first, MaxInterval: limit, Multiplier: 2}}
}

// WithFactor sets the growth factor and returns b.
func (b *Backoff) WithFactor(factor float64) *Backoff {
	b.delays.Multiplier = factor
	return b
}

// WithJitter sets the fraction, from 0 to 1, by which each delay varies, and returns b.
func (b *Backoff) WithJitter(fraction float64) *Backoff {
	b.delays.RandomizationFactor = fraction
	return b
}

// Next returns the next delay.
func (b *Backoff) Next() time.Duration { return b.delays.NextBackOff() }

// Reset restarts the sequence at the first delay.
func (b *Backoff) Reset() { b.delays.Reset() }

// Retry calls f until it succeeds or returns a Permanent error. It returns f's last error if the next
// attempt would start after the timeout; a timeout of 0 means no limit. If ctx is done, it returns
// ctx's cause.
func Retry[T any](ctx context.Context, b *Backoff, timeout time.Duration, f func() (T, error)) (T, error) {
	return backoff.Retry(ctx, f, backoff.WithBackOff(&b.delays), backoff.WithMaxElapsedTime(timeout))
}

// Permanent wraps err so that Retry returns it without another attempt.
func Permanent(err error) error { return backoff.Permanent(err) }

// Delay returns the delay before an attempt. The parameter named "first" is the delay before attempt 1. The delay
// doubles for each later attempt, up to limit. Delay is a pure function, so planners may use it.
func Delay(first, limit time.Duration, attempt uint32) time.Duration {
	doublings := max(attempt, 1) - 1
	if first > limit>>doublings {
		return limit
	}
	return first << doublings
}

// Double returns twice the previous delay, clamped to the range [first, limit]. The lower bound takes
// precedence. Double is for callers that store or adjust the delay themselves.
func Double(previous, first, limit time.Duration) time.Duration {
	return max(min(2*previous, limit), first)
}
