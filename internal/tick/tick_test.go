package tick

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPeriodsEndOnWholeSecondsAndNeverLate(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct{ start, period, end time.Duration }{
		{0, 1000 * ms, 1000 * ms},
		{999 * ms, 1000 * ms, 1000 * ms},
		{300 * ms, 5000 * ms, 5000 * ms},
		{700 * ms, 1500 * ms, 2000 * ms},
		{300 * ms, 50 * ms, 350 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			midnight := time.Now()
			time.Sleep(tt.start)
			if end := (<-After(tt.period)).Sub(midnight); end != tt.end {
				t.Errorf("a period of %s from %s ends at %s, want %s", tt.period, tt.start, end, tt.end)
			}
		})
	}
}
