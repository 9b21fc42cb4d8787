package spec

import (
	"math"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
)

// longest limits the durations in a spec. The limit prevents an overflow when restarts and rollouts add or double
// these durations.
const longest = 10 * 365 * 24 * time.Hour

// namedDuration is a duration with its name for error messages. An unset duration is 0. Durations are
// checked in a fixed order, so that the same spec always yields the same error.
type namedDuration struct {
	name string
	*durationpb.Duration
}

// validateDurations rejects durations that are negative or exceed the given maximum.
func validateDurations(field string, most time.Duration, list ...namedDuration) error {
	for _, t := range list {
		if d := t.AsDuration(); d < 0 || d > most {
			return invalid("%s%s %s: use 0s to %gh", field, t.name, d, most.Hours())
		}
	}
	return nil
}

// Times returns d multiplied by n, saturating at the maximum duration.
func Times(d time.Duration, n uint32) time.Duration {
	if n > 0 && d > math.MaxInt64/time.Duration(n) {
		return math.MaxInt64
	}
	return d * time.Duration(n)
}
