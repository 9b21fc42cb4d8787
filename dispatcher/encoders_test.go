package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBlockedSendLosesItsEncoderSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit, start := make(encoderLimit, 1), time.Now()
		limit.acquire(nil)()
		releaseBlocked := limit.acquire(nil)
		defer limit.acquire(nil)()
		if waited := time.Since(start); waited != maxEncodeTime {
			t.Errorf("the next session waited for %v, want %v", waited, maxEncodeTime)
		}
		if releaseBlocked(); len(limit) != 1 {
			t.Error("a late release freed another session's slot")
		}
	})
}
