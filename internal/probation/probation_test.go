package probation

import (
	"testing"
	"time"
)

func TestPeriod(t *testing.T) {
	for name, c := range map[string]struct {
		exits          int
		lifetime, want time.Duration
	}{
		"a single exit":     {1, time.Minute, Min},
		"a fast loop":       {2, time.Second, Min},
		"a slow loop":       {2, time.Minute, 2 * time.Minute},
		"a very slow loop":  {2, Max - time.Second, Max},
		"isolated failures": {5, Max, Min},
	} {
		if got := Period(c.exits, c.lifetime); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
