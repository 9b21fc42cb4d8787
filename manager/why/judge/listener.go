package judge

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/task/listening"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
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

// silentPort warns of a published port without a listener, in a task that serves on other ports.
func (l *serviceLister) silentPort() *clusterpb.Finding {
	for t := range l.state.TasksOf(l.service.GetId()) {
		silent, since := pod.MainStatus(t.GetStatus()).GetSilentPorts(), t.GetStatus().GetAppliedAt()
		isSilent := func(p *clusterpb.Port) bool { return slices.Contains(silent, p.GetTarget()) }
		if lifecycle.Serving(t) && slices.ContainsFunc(t.GetPorts(), isSilent) && l.lasted(since, listenerGrace) {
			text := taskName(l.state, t) + " accepts no connections on " + listening.Format(silent)
			return asWarning(l.entry(finding{cause: whypb.Cause_CAUSE_NOT_LISTENING, text: text}, since))
		}
	}
	return nil
}
