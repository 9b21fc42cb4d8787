// Package census counts the connections to tasks, at a bounded cost.
package census

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"github.com/muster/muster/internal/wait"
)

// cpuShareDivisor limits counting to 1/cpuShareDivisor of a CPU.
const cpuShareDivisor = 12

// List counts the connections to each address, and returns the CPU time used.
type List[T any] func([]netip.Addr) (n map[netip.Addr]T, cost time.Duration, err error)

// Census counts the connections to each task. Concurrent callers share one count, which covers only the addresses that
// they requested. Expensive counts run at longer intervals. Counting the connections of draining tasks therefore uses
// at most a fixed share of a CPU, regardless of the number of tasks and flows.
type Census[T any] struct {
	list List[T]
	// counting serializes counts and guards the fields below.
	counting  *semaphore.Weighted
	startedAt time.Time // start of the last count
	next      time.Time // earliest time of the next count
	found     map[netip.Addr]T
	err       error

	mu      sync.Mutex
	waiters map[netip.Addr]int // number of callers waiting for each address
}

// New returns a census that has not counted yet.
func New[T any](list List[T]) *Census[T] {
	return &Census[T]{list: list, counting: semaphore.NewWeighted(1), waiters: make(map[netip.Addr]int)}
}

// Count returns the result for each address, from a count that started after the call. It stops
// waiting when ctx is done.
func (c *Census[T]) Count(ctx context.Context, addrs []netip.Addr) (map[netip.Addr]T, error) {
	c.addWaiters(addrs, 1)
	defer c.addWaiters(addrs, -1)
	called := time.Now() // any later count includes these addresses
	if err := c.counting.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("wait for a connection count: %w", err)
	}
	defer c.counting.Release(1)
	if c.startedAt.Before(called) {
		if err := c.runCount(ctx); err != nil {
			return nil, err
		}
	}
	counts := make(map[netip.Addr]T, len(addrs))
	for _, a := range addrs {
		if n, ok := c.found[a.Unmap()]; ok {
			counts[a] = n
		}
	}
	return counts, c.err
}

// addWaiters changes the number of callers waiting for each address by the given amount.
func (c *Census[T]) addWaiters(addrs []netip.Addr, more int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range addrs {
		a = a.Unmap()
		if c.waiters[a] += more; c.waiters[a] == 0 {
			delete(c.waiters, a)
		}
	}
}

// wanted returns the addresses that callers are waiting for.
func (c *Census[T]) wanted() []netip.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.AppendSeq(make([]netip.Addr, 0, len(c.waiters)), maps.Keys(c.waiters))
}

// runCount waits until the next count is due and runs it. It returns an error only if ctx is done
// first.
func (c *Census[T]) runCount(ctx context.Context) error {
	if early := time.Until(c.next); early > 0 {
		if !wait.Sleep(ctx, early) {
			return fmt.Errorf("wait for a connection count: %w", context.Cause(ctx))
		}
	}
	c.startedAt = time.Now()
	var cost time.Duration
	c.found, cost, c.err = c.list(c.wanted())
	c.next = time.Now().Add((cpuShareDivisor - 1) * cost)
	return nil
}

// ThreadTime returns the CPU time of the calling thread.
func ThreadTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
