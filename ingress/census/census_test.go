package census

import (
	"context"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// TestCensus drains fifty tasks on a node where listing flows is slow. Counting must stay within
// its CPU share, and each result must be newer than its request.
func TestCensus(t *testing.T) {
	const takes, tasks, run = 500 * time.Millisecond, 50, time.Minute
	synctest.Test(t, func(t *testing.T) {
		a := netip.MustParseAddr("10.128.0.1")
		var mu sync.Mutex
		lists, ended := 0, time.Now().Add(run/2)
		c := New(func([]netip.Addr) (map[netip.Addr]int, time.Duration, error) {
			mu.Lock()
			lists++
			mu.Unlock()
			still := time.Now().Before(ended)
			time.Sleep(takes) // advances the fake clock
			if still {
				return map[netip.Addr]int{a: 3}, takes, nil
			}
			return nil, takes, nil
		})
		ctx, cancel := context.WithTimeout(t.Context(), run)
		defer cancel()
		var wg sync.WaitGroup
		for range tasks {
			wg.Go(func() {
				for ctx.Err() == nil {
					requestedAt := time.Now()
					counts, err := c.Count(ctx, []netip.Addr{a, netip.MustParseAddr("fd00::1")})
					if n := counts[a]; err == nil && (n != 0 && n != 3 || n != 0 && requestedAt.After(ended)) {
						t.Errorf("counted %d connections in a request made %v after they closed", n, requestedAt.Sub(ended))
					}
					select {
					case <-ctx.Done():
					case <-time.After(100 * time.Millisecond):
					}
				}
			})
		}
		wg.Wait()
		if spent := time.Duration(lists) * takes; spent > run/10 || lists < 5 {
			t.Errorf("%d lists took %v of %v", lists, spent, run)
		}
	})
}

// TestIntervalDependsOnCPUTime checks that time spent waiting for a CPU does not delay the next count,
// and that only requested addresses are counted.
func TestIntervalDependsOnCPUTime(t *testing.T) {
	const cost = 10 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		var requested [][]netip.Addr
		c := New(func(addrs []netip.Addr) (map[netip.Addr]int, time.Duration, error) {
			time.Sleep(time.Second) // advances the fake clock
			requested = append(requested, addrs)
			return map[netip.Addr]int{netip.MustParseAddr("10.128.0.1"): len(requested)}, cost, nil
		})
		query := func(addrs ...string) (n int) {
			t.Helper()
			var list []netip.Addr
			for _, a := range addrs {
				list = append(list, netip.MustParseAddr(a))
			}
			counts, err := c.Count(t.Context(), list)
			if err != nil {
				t.Error(err)
			}
			return counts[list[0]]
		}
		start := time.Now()
		if n := query("::ffff:10.128.0.1"); n != 1 {
			t.Errorf("%d connections, want 1", n)
		}
		time.Sleep(time.Millisecond)
		var others sync.WaitGroup
		for range 3 {
			others.Go(func() { query("10.128.0.1", "10.128.0.2") })
		}
		others.Wait()
		if took, want := time.Since(start), 2*time.Second+(cpuShareDivisor-1)*cost; took != want {
			t.Errorf("two counts took %v, want %v", took, want)
		}
		if diff := cmp.Diff([]int{1, 2}, []int{len(requested[0]), len(requested[1])}); diff != "" {
			t.Errorf("addresses counted (-want +got):\n%s", diff)
		}
		if left := c.wanted(); len(left) > 0 {
			t.Errorf("%v is still queued for counting with no waiters", left)
		}
	})
}

// TestCountReturnsWhenContextExpires checks that Count returns when the caller's context expires.
func TestCountReturnsWhenContextExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(func([]netip.Addr) (map[netip.Addr]int, time.Duration, error) {
			time.Sleep(time.Second) // advances the fake clock
			return nil, time.Second, nil
		})
		if _, err := c.Count(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		if _, err := c.Count(ctx, nil); err == nil || time.Since(start) != time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}
