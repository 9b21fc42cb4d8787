package slot

import (
	"cmp"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Restarted returns the restart count that the old task's replacement inherits. It counts the restarts with this spec
// since the last successful restart. As in Docker, a restart is successful once the task has stayed up for the restart
// policy's window. Unsuccessful restarts are counted regardless of the delays between them. The current time is used
// only if the old task still runs.
func (t Template) Restarted(old *clusterpb.Task, now time.Time) uint32 {
	window := t.Spec.GetRestart().GetWindow().AsDuration()
	if old.GetSpecVersion() != t.SpecVersion || window > 0 && Uptime(old, now) >= window {
		return 0
	}
	return cmp.Or(old.GetStatus().GetRestarted(), old.GetRestarted())
}

// Uptime returns how long a task ran or, if it is still running, how long it has run so far.
func Uptime(t *clusterpb.Task, now time.Time) time.Duration { return lifecycle.Uptime(t, now) }

// EndedAt returns the leader's time at which the task's exit was recorded.
func EndedAt(t *clusterpb.Task) time.Time {
	if at := t.GetStatus().GetAppliedAt(); at != nil {
		return at.AsTime()
	}
	return t.GetStatus().GetAt().AsTime()
}
