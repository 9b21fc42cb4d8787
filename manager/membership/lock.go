package membership

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
)

// Lock keeps a node from being given a vote while it is made a worker: it would delete
// a log that the quorum counts on. Raft's configuration and the state cannot be changed
// by one entry.
type Lock chan struct{}

// NewLock returns a lock that nobody holds.
func NewLock() Lock { return make(Lock, 1) }

// do calls f while it holds the lock.
func (l Lock) do(ctx context.Context, f func() error) error {
	select {
	case l <- struct{}{}:
		defer func() { <-l }()
		return f()
	case <-ctx.Done():
		return fmt.Errorf("wait for another change of role: %w: %w", context.Cause(ctx), errdefs.ErrUnavailable)
	}
}
