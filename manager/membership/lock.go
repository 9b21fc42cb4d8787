package membership

import (
	"context"
	"fmt"

	"github.com/containerd/errdefs"
)

// Lock prevents a node from being added as a voter while it is being demoted to a worker. Otherwise the demotion would
// delete the raft log of a voter that the quorum depends on. A lock is needed because one log entry cannot change both
// the raft configuration and the state.
type Lock chan struct{}

// NewLock returns an unlocked Lock.
func NewLock() Lock { return make(Lock, 1) }

// do calls f while it holds the lock.
func (l Lock) do(ctx context.Context, f func() error) error {
	select {
	case l <- struct{}{}:
		defer func() { <-l }()
		return f()
	case <-ctx.Done():
		return fmt.Errorf("wait for another role change: %w: %w", context.Cause(ctx), errdefs.ErrUnavailable)
	}
}
