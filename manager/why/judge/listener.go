package judge

import (
	"time"

	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// listenerGrace is how long a task may take to listen before that is a finding.
const listenerGrace = 30 * time.Second

// lacksListener reports whether clients are refused because a task does not listen. A task that is still waiting for
// its listener gets no connections, so it counts only while no other task of its service serves.
func lacksListener(st *state.State, t *clusterpb.Task, now time.Time) bool {
	if len(listening.Silent(t)) == 0 || now.Sub(t.GetStatus().GetAppliedAt().AsTime()) < listenerGrace && !listening.Stopped(t) {
		return false
	}
	if lifecycle.Serving(t) {
		return true
	}
	for other := range st.TasksOf(t.GetServiceId()) {
		if lifecycle.Serving(other) {
			return false
		}
	}
	return true
}
