package client

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/wait"
)

// Retry limits for conflicting updates. The backoff spreads out concurrent writers and totals about
// 6 s.
const (
	maxConflicts  = 20
	firstConflict = 10 * time.Millisecond
	maxPause      = 500 * time.Millisecond
)

// Update reads an object and writes the modified version. If write reports a conflict with a concurrent
// change, Update reads the object again and retries. The modification must therefore also be valid for a newer version
// of the object. Edits from command line flags meet this requirement.
func Update[T any](ctx context.Context, read func() (T, error), write func(T) error) error {
	pauses := wait.Jittered(firstConflict, maxPause)
	for tries := 1; ; tries++ {
		err := UpdateOnce(read, write)
		if !errdefs.IsConflict(err) || tries == maxConflicts {
			return err
		}
		if !wait.Sleep(ctx, pauses.Next()) {
			return err
		}
	}
}

// UpdateOnce is Update without a retry after a conflict.
func UpdateOnce[T any](read func() (T, error), write func(T) error) error {
	object, err := read()
	if err != nil {
		return err
	}
	return write(object)
}
