// Package execstart measures how long a container runtime takes to start a command, so that the command's timeout can
// exclude that time. Like net/http/httptrace, it passes the measurement through a context.
package execstart

import (
	"context"
	"sync"
	"time"
)

// Limit is the longest start that is measured, so that a hung runtime still causes a timeout. Docker has the same limit.
const Limit = 30 * time.Second

type key struct{}

// stopwatch adds up the periods between Begin and End.
type stopwatch struct {
	mu    sync.Mutex
	total time.Duration
	// begin is zero while the stopwatch is stopped.
	begin time.Time
}

// Measure returns a context for one command, and a function that reports the duration of its start so far. That
// duration is zero if the runtime does not call [Begin].
func Measure(ctx context.Context) (_ context.Context, elapsed func() time.Duration) {
	s := &stopwatch{}
	return context.WithValue(ctx, key{}, s), func() time.Duration {
		s.mu.Lock()
		defer s.mu.Unlock()
		return min(s.elapsed(), Limit)
	}
}

// Begin starts or resumes the measurement.
func Begin(ctx context.Context) { set(ctx, time.Now()) }

// End stops the measurement, if it is running.
func End(ctx context.Context) { set(ctx, time.Time{}) }

func set(ctx context.Context, begin time.Time) {
	if s, ok := ctx.Value(key{}).(*stopwatch); ok {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.total, s.begin = s.elapsed(), begin
	}
}

func (s *stopwatch) elapsed() time.Duration {
	if s.begin.IsZero() {
		return s.total
	}
	return s.total + time.Since(s.begin)
}
