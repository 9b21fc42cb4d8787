package repeat

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f Filter
		passed, skipped := 0, 0
		for range 300 {
			if n, ok := f.Pass("a"); ok {
				passed++
				skipped += n
			}
			time.Sleep(100 * time.Millisecond)
		}
		if _, ok := f.Pass("b"); passed != 3 || skipped != 198 || !ok {
			t.Errorf("%d passed in 30s and %d were skipped, another key passed: %t; want 3, 198, true", passed, skipped, ok)
		}
	})
}

// TestDistinctMessagesAreCapped checks that the number of lines is capped regardless of the number of
// keys.
func TestDistinctMessagesAreCapped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f Filter
		for round := range 2 {
			passed := 0
			for i := range 10 * maxDistinct {
				if _, ok := f.Pass(fmt.Sprint(round, "/", i)); ok {
					passed++
				}
			}
			if passed != maxDistinct || len(f.seen) != maxDistinct {
				t.Errorf("%d of %d distinct keys passed and %d are stored, want %d", passed, 10*maxDistinct, len(f.seen), maxDistinct)
			}
			time.Sleep(Every)
		}
	})
}
