package judge

import (
	"slices"
	"time"

	causes "github.com/muster/muster/internal/finding"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	roles "github.com/muster/muster/proto/role"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// rebootGrace is how long a service may wait for a node that has announced its stop before that is an error.
const rebootGrace = 5 * time.Minute

// announcedStop returns the reason that a down node gave for its stop, or nil.
func announcedStop(n *clusterpb.Node) *whypb.Finding {
	switch {
	case !lifecycle.Down(n):
	case n.GetDescription().GetStopping():
		return &whypb.Finding{Cause: whypb.Cause_CAUSE_HOST_SHUT_DOWN, Text: "its host was shut down"}
	case n.GetStatus().GetAnnounced():
		return &whypb.Finding{Cause: whypb.Cause_CAUSE_DAEMON_STOPPED, Text: "its daemon was stopped"}
	}
	return nil
}

// startRemedy returns the remedy for a node that has announced the stop of its daemon. The standard remedies also cover
// the other reasons for a closed port.
func startRemedy(st *state.State, n *clusterpb.Node) string {
	start := "On " + state.NodeName(st, n.GetId()) + ": systemctl start muster"
	if n.GetRole() == roles.Manager && st.Cluster().GetSpec().GetAutolock() {
		return start + ", then muster swarm unlock"
	}
	return start
}

// isExpectedBack reports whether a node has been down for less than the grace period, after an announced stop.
func isExpectedBack(n *clusterpb.Node, grace time.Duration, now time.Time) bool {
	return announcedStop(n) != nil && now.Sub(n.GetStatus().GetSince().AsTime()).Abs() < grace
}

// isOutOfService reports whether a node is a drained worker. The quorum still needs a drained manager.
func isOutOfService(n *clusterpb.Node) bool {
	return n.GetSpec().GetAvailability() == clusterpb.NodeSpec_AVAILABILITY_DRAIN && n.GetRole() != roles.Manager
}

// isPlannedGap reports whether a service lacks a ready task because of a pause or a reboot.
func isPlannedGap(st *state.State, svc *clusterpb.Service, now time.Time) bool {
	for t := range st.TasksOf(svc.GetId()) {
		n, _ := st.Node(t.GetNodeId())
		changedAt := n.GetStatus().GetSince().AsTime()
		hasReturned := lifecycle.Well(n) && changedAt.After(t.GetCreatedAt().AsTime()) && now.Sub(changedAt) < longGrace
		if lifecycle.Wanted(t) && t.GetStatus().GetPaused() || isExpectedBack(n, rebootGrace, now) || hasReturned {
			return true
		}
	}
	return false
}

// awaitsReturn reports whether a task that has been pending since the given time replaces a task of a node that is
// rebooting, or has just returned. The return is committed before the controllers react to it. Until then, the
// replacement is still pending, and the node's old task fills the node.
func (c *Case) awaitsReturn(pendingSince time.Time) bool {
	const reactionTime = 20 * time.Second
	for t := range c.state.TasksOf(c.service.GetId()) {
		n, _ := c.state.Node(t.GetNodeId())
		changedAt := n.GetStatus().GetSince().AsTime()
		hasJustReturned := lifecycle.Connected(n) && changedAt.After(pendingSince) && c.now.Sub(changedAt) < reactionTime
		if isExpectedBack(n, rebootGrace, c.now) || hasJustReturned {
			return true
		}
	}
	return false
}

// serves reports whether a task of the service accepts connections.
func (c *Case) serves() bool {
	for t := range c.state.TasksOf(c.service.GetId()) {
		if n, _ := c.state.Node(t.GetNodeId()); lifecycle.Serving(t) && !lifecycle.Down(n) {
			return true
		}
	}
	return false
}

// ExplainSilence returns why a node did not respond: its announced stop, or else the failure of the probe.
func ExplainSilence(n *clusterpb.Node, r Report) *whypb.Finding {
	if stop := announcedStop(n); stop != nil && !r.showsDaemon() {
		return stop
	}
	return r.Failure
}

// showsDaemon reports whether a daemon responded, if only with a certificate.
func (r Report) showsDaemon() bool {
	return r.Answer != nil || r.Failure != nil && !isAbsence(r.Failure.GetCause())
}

// isAbsence reports whether a cause means that the node may be lost. The last remedy of such a cause removes the node.
func isAbsence(c whypb.Cause) bool {
	return slices.Contains([]whypb.Cause{whypb.Cause_CAUSE_NODE_UNREACHABLE, whypb.Cause_CAUSE_DAEMON_STOPPED, whypb.Cause_CAUSE_HOST_SHUT_DOWN}, c)
}

// ExcuseBackups turns the findings of late and failed backups into warnings while a restart of their node, which is
// their key, explains them. It returns found.
func ExcuseBackups(st *state.State, found []*clusterpb.Finding, now time.Time) []*clusterpb.Finding {
	for _, f := range found {
		n, ok := st.Node(f.GetKey())
		failedAt := f.GetStartedAt().AsTime()
		// The node's status has changed since the failure, so the next attempt may well succeed.
		interrupted := !lifecycle.Down(n) && now.Sub(failedAt) < causes.RebootTime && (!isPresent(n) || n.GetStatus().GetSince().AsTime().After(failedAt))
		cause := causes.CauseOf(f.GetCode())
		missed := cause == whypb.Cause_CAUSE_VOLUME_BACKUP_FAILED || cause == whypb.Cause_CAUSE_VOLUME_BACKUP_LATE
		if ok && missed && (interrupted || isExpectedBack(n, causes.RebootTime, now)) {
			causes.Rate(f, causes.Expected)
		}
	}
	return found
}
