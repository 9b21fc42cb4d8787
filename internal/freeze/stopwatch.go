package freeze

import (
	"context"
	"time"

	"github.com/muster/muster/internal/wait"
)

// minExtension keeps a timeout that has almost expired from spinning during a freeze.
const minExtension = 50 * time.Millisecond

// Meter is an optional interface of a container runtime.
type Meter interface {
	// FrozenFor returns the total time for which snapshots have frozen a container's workload.
	FrozenFor(containerID string) time.Duration
}

// Stopwatch returns a function that reports how long a container has been frozen since this call. m may be nil.
func Stopwatch(m Meter, containerID string) func() time.Duration {
	if m == nil {
		return func() time.Duration { return 0 }
	}
	before := m.FrozenFor(containerID)
	return func() time.Duration { return max(0, m.FrozenFor(containerID)-before) }
}

// WithTimeout is like [context.WithTimeout], but does not count the time for which a container is frozen. m may be nil.
func WithTimeout(ctx context.Context, m Meter, containerID string, timeout time.Duration) (context.Context, context.CancelFunc) {
	if m == nil {
		return context.WithTimeout(ctx, timeout)
	}
	deadline, frozen := time.Now().Add(timeout), Stopwatch(m, containerID)
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		defer cancel(context.DeadlineExceeded)
		for left := timeout; wait.Sleep(ctx, left); left = max(left, minExtension) {
			if left = time.Until(deadline) + frozen(); left <= 0 {
				return
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
