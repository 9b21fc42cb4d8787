package wait

import (
	"context"
	"time"
)

// minExtension keeps a timeout that has almost expired from spinning while its time is excluded.
const minExtension = 50 * time.Millisecond

// WithTimeoutExcluding is like [context.WithTimeout], but postpones the deadline by the total that excluded reports.
func WithTimeoutExcluding(ctx context.Context, timeout time.Duration, excluded func() time.Duration) (context.Context, context.CancelFunc) {
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		defer cancel(context.DeadlineExceeded)
		for left := timeout; Sleep(ctx, left); left = max(left, minExtension) {
			if left = time.Until(deadline) + excluded(); left <= 0 {
				return
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
