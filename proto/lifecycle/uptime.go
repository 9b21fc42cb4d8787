package lifecycle

import (
	"cmp"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Uptime returns how long a task ran or, if it is still running, how long it has run so far, by the leader's clock.
// A restart in place resets the uptime.
func Uptime(t *clusterpb.Task, now time.Time) time.Duration {
	if t.GetRunningAt() == nil || Recovering(t) {
		return 0
	}
	if Ended(t.GetStatus().GetState()) {
		now = cmp.Or(t.GetStatus().GetAppliedAt(), t.GetStatus().GetAt()).AsTime()
	}
	return now.Sub(cmp.Or(t.GetRecoveredAt(), t.GetRunningAt()).AsTime())
}

// Recovering reports whether a task has not been ready since its latest restart in place became necessary.
func Recovering(t *clusterpb.Task) bool { return t.GetCrashedAt() != nil && t.GetRecoveredAt() == nil }
