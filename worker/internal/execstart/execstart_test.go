package execstart

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAttemptsAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, elapsed := Measure(t.Context())
		for range 3 {
			Begin(ctx)
			time.Sleep(time.Second)
			End(ctx)
			time.Sleep(time.Minute)
			End(ctx)
		}
		if got := elapsed(); got != 3*time.Second {
			t.Errorf("got %s, want 3s", got)
		}
	})
}
