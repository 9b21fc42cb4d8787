package containerd

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCanaryFollowsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var broken, explained atomic.Bool
		var tests atomic.Int32
		c := NewCanary()
		go c.run(ctx, func() error {
			if tests.Add(1); broken.Load() {
				return errors.New("no runc")
			}
			return nil
		}, explained.Load)
		expect := func(stage string, failing bool) {
			t.Helper()
			time.Sleep(time.Minute)
			if err := c.Trouble(ctx); (err != nil) != failing {
				t.Errorf("%s: %v", stage, err)
			}
		}
		c.observe(ctx, true)(nil)
		expect("a successful start", false)
		c.observe(ctx, true)(errors.New("no such command"))
		expect("a wrong command", false)
		if n := tests.Load(); n != 1 {
			t.Errorf("%d tests, want 1", n)
		}
		broken.Store(true)
		c.observe(ctx, true)
		expect("a start that hangs", true)
		explained.Store(true)
		expect("a known cause", false)
		explained.Store(false)
		expect("the known cause has ended", true)
		broken.Store(false)
		expect("a repair without another start", false)
	})
}
