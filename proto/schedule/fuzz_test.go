package schedule

import (
	"testing"
	"time"
)

// FuzzParse checks that the next run of an accepted schedule is in the future.
func FuzzParse(f *testing.F) {
	f.Add("*/5 1-3 * jan mon", "Europe/Berlin")
	f.Add("@every 90s", "")
	f.Add("0 0 30 2 *", "UTC")
	f.Add("TZ=", "")
	f.Fuzz(func(t *testing.T, expression, zone string) {
		s, err := Parse(expression, zone)
		if err != nil {
			return
		}
		now := time.Date(2030, 3, 31, 0, 59, 30, 0, time.UTC)
		if next := s.Next(now); !next.IsZero() && !next.After(now) {
			t.Errorf("%q runs next at %v", expression, next)
		}
	})
}
