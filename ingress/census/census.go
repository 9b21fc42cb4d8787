// Package census counts the connections that lead to tasks, at a bounded cost.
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
)

// share is how much of a core the counts may take: one part of so many.
const share = 12

// List counts the connections to each address, and tells what that took of a core.
type List[T any] func([]netip.Addr) (n map[netip.Addr]T, cost time.Duration, err error)

// Census counts the connections that lead to each task. Everybody who asks at
// a time shares one count, of what they ask for and nothing else, and counts
// that cost much come at longer intervals: tasks that drain cost a share of a
// core at most, however many they and the node's flows are.
type Census[T any] struct {
	list List[T]
	// counting lets one goroutine at a time count, and guards what follows it.
	counting *semaphore.Weighted
	began    time.Time // of the last count
	next     time.Time // no count before
	found    map[netip.Addr]T
	err      error

	mu    sync.Mutex
	asked map[netip.Addr]int // how many wait for a count of it
}

// New returns a census that has not counted yet.
func New[T any](list List[T]) *Census[T] {
	return &Census[T]{list: list, counting: semaphore.NewWeighted(1), asked: make(map[netip.Addr]int)}
}

// Count returns what was found for each of the addresses, by a count that
// began after the call. It waits for one no longer than ctx.
func (c *Census[T]) Count(ctx context.Context, addrs []netip.Addr) (map[netip.Addr]T, error) {
	c.ask(addrs, 1)
	defer c.ask(addrs, -1)
	called := time.Now() // what began after that counts these addresses too
	if err := c.counting.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("wait for a count of connections: %w", err)
	}
	defer c.counting.Release(1)
	if c.began.Before(called) {
		if err := c.take(ctx); err != nil {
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

// ask says that so many more wait for a count of the addresses.
func (c *Census[T]) ask(addrs []netip.Addr, more int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range addrs {
		a = a.Unmap()
		if c.asked[a] += more; c.asked[a] == 0 {
			delete(c.asked, a)
		}
	}
}

// wanted are the addresses that somebody waits for a count of.
func (c *Census[T]) wanted() []netip.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.AppendSeq(make([]netip.Addr, 0, len(c.asked)), maps.Keys(c.asked))
}

// take counts, once it is time to. The error is that it was not.
func (c *Census[T]) take(ctx context.Context) error {
	if early := time.Until(c.next); early > 0 {
		select {
		case <-time.After(early):
		case <-ctx.Done():
			return fmt.Errorf("wait for a count of connections: %w", context.Cause(ctx))
		}
	}
	c.began = time.Now()
	var cost time.Duration
	c.found, cost, c.err = c.list(c.wanted())
	c.next = time.Now().Add((share - 1) * cost)
	return nil
}

// ThreadTime is how long the calling thread has used a core.
func ThreadTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
