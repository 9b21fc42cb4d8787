// Package execstart measures how long a container runtime takes to start a command, so that the command's timeout can
// exclude that time. Like net/http/httptrace, it passes the measurement through a context.
package execstart

import (
	"context"
	"sync/atomic"
	"time"
)

// Limit is the longest start that is measured, so that a hung runtime still causes a timeout. Docker has the same limit.
const Limit = 30 * time.Second

type key struct{}

// span has the times of Begin and End, which are nil until those calls.
type span struct{ begin, end atomic.Pointer[time.Time] }

// Measure returns a context for one command, and a function that reports the duration of its start so far. That
// duration is zero if the runtime does not call [Begin].
func Measure(ctx context.Context) (_ context.Context, elapsed func() time.Duration) {
	s := &span{}
	return context.WithValue(ctx, key{}, s), s.elapsed
}

// Begin records that the runtime has received the command.
func Begin(ctx context.Context) {
	if s, ok := ctx.Value(key{}).(*span); ok {
		s.begin.Store(new(time.Now()))
	}
}

// End records that the command is running.
func End(ctx context.Context) {
	if s, ok := ctx.Value(key{}).(*span); ok {
		s.end.Store(new(time.Now()))
	}
}

func (s *span) elapsed() time.Duration {
	switch begin, end := s.begin.Load(), s.end.Load(); {
	case begin == nil:
		return 0
	case end == nil:
		return min(time.Since(*begin), Limit)
	default:
		return min(end.Sub(*begin), Limit)
	}
}
