package judge

import (
	"time"

	causes "github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	whypb "github.com/muster/muster/proto/why/v1"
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

// silentPort warns of a task that has closed all of its ports, or seems to listen on the wrong one. Any other port may
// open on demand, or only in the leader among the replicas. It is a finding once clients connect to it.
func (l *serviceLister) silentPort() *clusterpb.Finding {
	for t := range l.state.TasksOf(l.service.GetId()) {
		isLive := lifecycle.Wanted(t) && !lifecycle.Ended(t.GetStatus().GetState())
		if !isLive || !lacksListener(l.state, t, l.now) {
			continue
		}
		isUnexpected := listening.Elsewhere(t) != "" || len(listening.Inherited(t)) > 0
		if listening.Stopped(t) || isUnexpected && !l.listensOn(listening.Silent(t)) {
			text := taskName(l.state, t) + " accepts no connections on " + listening.Format(listening.Silent(t)) + listening.Elsewhere(t)
			return causes.Rate(l.entry(finding{cause: whypb.Cause_CAUSE_NOT_LISTENING, text: text}, t.GetStatus().GetAppliedAt()), causes.Unproven)
		}
	}
	return nil
}

// listensOn reports whether a task of the service serves one of the ports.
func (c *Case) listensOn(ports []uint32) bool {
	for t := range c.state.TasksOf(c.service.GetId()) {
		if lifecycle.Serving(t) && len(listening.Common(ports, listening.Open(t))) > 0 {
			return true
		}
	}
	return false
}
