package daemon

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestChildrenRunFromTheFirstDemandUntilTheyAreIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var starts, ends atomic.Int32
		c := &children{
			supervise: func(context.Context) (func(), error) { starts.Add(1); return func() {}, nil },
			end:       func(context.Context) error { ends.Add(1); return nil },
		}
		expect := func(after time.Duration, started, ended int32) {
			t.Helper()
			time.Sleep(after)
			if synctest.Wait(); starts.Load() != started || ends.Load() != ended {
				t.Fatalf("%d starts and %d stops, want %d and %d", starts.Load(), ends.Load(), started, ended)
			}
		}
		release, _ := c.demand(t.Context())
		release()
		expect(childLinger/2, 1, 0)
		release, _ = c.demand(t.Context())
		expect(time.Hour, 1, 0)
		release()
		expect(childLinger, 1, 1)
		_, _ = c.demand(t.Context())
		if err := c.close(t.Context()); err != nil {
			t.Fatal(err)
		}
		expect(time.Hour, 2, 1) // the processes outlive a daemon whose containers still run
	})
}
