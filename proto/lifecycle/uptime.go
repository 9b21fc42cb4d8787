package lifecycle

import (
	"cmp"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Uptime returns how long a task ran or, if it is still running, how long it has run so far, by the leader's clock.
func Uptime(t *clusterpb.Task, now time.Time) time.Duration {
	if t.GetRunningAt() == nil {
		return 0
	}
	if Ended(t.GetStatus().GetState()) {
		now = cmp.Or(t.GetStatus().GetAppliedAt(), t.GetStatus().GetAt()).AsTime()
	}
	return now.Sub(t.GetRunningAt().AsTime())
}
