package daemon

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/muster/muster/worker/trouble"
)

func TestOnlyRepeatedLogLossIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := uint64(100) // lost before the daemon started
		check := watchLogLoss(func() (uint64, string) { return lines, "write a.log: permission denied" }, func() bool { return false })
		for i, step := range []struct {
			after time.Duration
			lost  uint64
			fails bool
		}{{0, 0, false}, {trouble.Period, 1, false}, {trouble.Period, 1, true}, {trouble.Period, 0, true}, {logLossGap, 0, false}} {
			time.Sleep(step.after)
			lines += step.lost
			if err := check(t.Context()); (err != nil) != step.fails {
				t.Errorf("step %d: %v", i, err)
			}
		}
	})
}
