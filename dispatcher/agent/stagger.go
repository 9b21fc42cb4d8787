package agent

import (
	"context"
	"iter"
	"time"
)

// connectStagger is how long a connection attempt may take before the next manager is tried in parallel (RFC 8305,
// section 5). An unreachable manager must not delay the connection to a reachable manager.
const connectStagger = 250 * time.Millisecond

// Attempt is the result of connecting to a manager.
type Attempt[T any] struct {
	Addr string
	Conn T
	Err  error
}

// Beside connects to managers concurrently. Each attempt starts shortly after the previous one, or
// as soon as an attempt finishes. Beside yields attempts as they finish, until all have finished or
// ctx is done. It closes connections that it does not yield.
func Beside[T any](ctx context.Context, addrs []string, connect func(ctx context.Context, addr string) (T, error), discard func(T)) iter.Seq[Attempt[T]] {
	return staggered(ctx, connectStagger, addrs, connect, discard)
}

// staggered is Beside with the given interval between attempts.
func staggered[T any](ctx context.Context, interval time.Duration, addrs []string, connect func(context.Context, string) (T, error), discard func(T)) iter.Seq[Attempt[T]] {
	return func(yield func(Attempt[T]) bool) {
		ctx, over := context.WithCancel(ctx)
		defer over()
		attempts := make(chan Attempt[T])
		try := func(addr string) {
			conn, err := connect(ctx, addr)
			select {
			case attempts <- Attempt[T]{addr, conn, err}:
			case <-ctx.Done():
				if err == nil {
					discard(conn)
				}
			}
		}
		for left, waiting := addrs, 0; len(left) > 0 || waiting > 0; {
			if len(left) > 0 {
				go try(left[0])
				left, waiting = left[1:], waiting+1
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(interval):
			case a := <-attempts:
				waiting--
				if !yield(a) {
					return
				}
			}
		}
	}
}
