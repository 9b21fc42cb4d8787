package job

import (
	"context"
	"slices"

	"golang.org/x/sync/semaphore"
)

// MaxRunning limits the concurrent operations of one kind in the cluster.
const MaxRunning = 4

// NewLimit returns the slots for one kind of operation.
func NewLimit() *semaphore.Weighted { return semaphore.NewWeighted(MaxRunning) }

// Acquire locks the keys in sorted order, and takes a slot. The wait may be long, so it then confirms the leadership,
// and with it that the state is current.
func (r *Runner) Acquire(ctx context.Context, slots *semaphore.Weighted, keys ...string) (release func(), err error) {
	var undo []func()
	release = func() {
		for _, f := range undo {
			f()
		}
	}
	for _, key := range slices.Sorted(slices.Values(keys)) {
		if err := r.locks.Lock(ctx, key); err != nil {
			release()
			return nil, err
		}
		undo = append(undo, func() { r.locks.Unlock(key) })
	}
	if err = slots.Acquire(ctx, 1); err == nil {
		undo = append(undo, func() { slots.Release(1) })
		err = r.store.VerifyLeader(ctx)
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}
