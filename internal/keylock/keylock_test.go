package keylock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

func TestLockAdmitsOneWaiterAndCanBeCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var locks Locks
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		if err := errors.Join(locks.Lock(ctx, "a"), locks.Lock(ctx, "b")); err != nil {
			t.Fatal(err)
		}
		results := make(chan error, 2)
		for range 2 {
			go func() { results <- locks.Lock(ctx, "a") }()
		}
		synctest.Wait()
		locks.Unlock("a")
		if err := <-results; err != nil {
			t.Errorf("the first waiter: %v", err)
		}
		synctest.Wait()
		cancel()
		if err := <-results; !errors.Is(err, context.Canceled) {
			t.Errorf("the second waiter: %v, want context.Canceled", err)
		}
	})
}
