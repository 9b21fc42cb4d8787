package freeze

import (
	"context"
	"time"

	"github.com/muster/muster/internal/wait"
)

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
	return wait.WithTimeoutExcluding(ctx, timeout, Stopwatch(m, containerID))
}
