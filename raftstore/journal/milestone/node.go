package milestone

import (
	"slices"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// ofNode quotes no text from the node, because every user may read the result. The node's faults are findings.
func (c command) ofNode(e *eventspb.Event) (s *eventspb.Event) {
	old, _ := c.before.Node(e.GetId())
	now, _ := c.after.Node(e.GetId())
	switch e.GetAction() {
	case event.Remove:
		s = summary(e, actionNode, "removed from the cluster")
	case event.Leader:
		s = observation(e, actionLeader, "became the leader")
		s.Attributes = e.GetAttributes()
	case event.Reboot:
		s = observation(e, actionReboot, "is up after a reboot"+versionChange(old, now))
	case event.Restart:
		s = observation(e, actionDaemon, "its daemon has restarted"+versionChange(old, now))
	case event.Diverged:
		s = failure(e, actionNode, "halted, because its state differs from that of the other managers")
	case event.Update:
		s = nodeUpdate(e, old, now)
	}
	if s != nil {
		s.NodeId, s.NodeName = e.GetId(), e.GetName()
	}
	return s
}

func versionChange(old, now *clusterpb.Node) string {
	if was, is := old.GetDescription().GetVersion(), now.GetDescription().GetVersion(); was != is {
		return ", version " + was + " -> " + is
	}
	return ""
}

func nodeUpdate(e *eventspb.Event, old, now *clusterpb.Node) *eventspb.Event {
	const disconnected = clusterpb.NodeStatus_STATE_DISCONNECTED
	was, is := old.GetStatus(), now.GetStatus()
	wasAway := lifecycle.Down(old) || was.GetState() == disconnected
	switch {
	case old.GetDescription() == nil && now.GetDescription() != nil:
		return observation(e, actionNode, "joined the cluster")
	case now.GetDescription() == nil: // it has no name yet
		return nil
	case lifecycle.Down(now) && !lifecycle.Down(old) && !is.GetAnnounced():
		return failure(e, actionDown, because("is down", is.GetMessage()))
	case is.GetState() == disconnected && is.GetAnnounced() && !wasAway:
		return observation(e, actionDown, "its daemon has stopped")
	case lifecycle.HasRebooted(old, now): // it has its own event
		return nil
	case lifecycle.Connected(now) && (lifecycle.Down(old) || wasAway && was.GetAnnounced()):
		return observation(e, actionUp, "is back"+versionChange(old, now))
	}
	changes := slices.DeleteFunc([]string{transition(e, "availability"), transition(e, "role")}, func(s string) bool { return s == "" })
	if slices.Contains(strings.Split(e.GetAttributes()["changed"], ","), "labels") {
		changes = append(changes, "labels")
	}
	if len(changes) == 0 {
		return nil
	}
	return summary(e, actionNode, strings.Join(changes, ", "))
}
