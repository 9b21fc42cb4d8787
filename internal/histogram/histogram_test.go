package histogram

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBucketsAreCumulativeAndIncludeTheirBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h Histogram
		for _, took := range []time.Duration{0, time.Millisecond, time.Millisecond + 1, time.Minute} {
			h.Since(time.Now().Add(-took))
		}
		want := Counts{AtMost: [...]uint64{1, 1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3}, Count: 4, Sum: time.Minute + 2*time.Millisecond + 1}
		if got := h.Counts(); got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	})
}
