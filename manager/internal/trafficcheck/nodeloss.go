package trafficcheck

import (
	"slices"
	"time"

	"github.com/muster/muster/internal/task/guard"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// Contact returns when the leader last received a message from a node, and when that node's last silence ended. Either is the
// zero time if there was none in this term.
type Contact func(nodeID string) (last, resumed time.Time)

// nodeLoss describes the nodes through whose tasks the requests of a service may pass.
type nodeLoss struct {
	// gap ends when the last service has recovered from the loss of a node. Its start is not known.
	gap gap
	// silence is the longest time since the last message of a node that is not down. Errors from that time may be the first
	// sign of a loss.
	silence time.Duration
}

// nodeLoss returns the losses, since the start of the rollout, of the nodes that run the service or another server of its stack.
func (d deploy) nodeLoss(contact Contact) (loss nodeLoss) {
	for _, svc := range append(filter(d.neighbors, d.isServer), d.svc) {
		one := d.nodeLossOf(svc, contact)
		loss.gap = lastGap([]gap{loss.gap, one.gap})
		loss.silence = max(loss.silence, one.silence)
	}
	return loss
}

// nodeLossOf returns the losses of one service's nodes. The gap lasts until the node is down or back, and a task serves.
func (d deploy) nodeLossOf(svc *clusterpb.Service, contact Contact) (loss nodeLoss) {
	tasks, start := d.tasksOf(svc), d.svc.GetUpdate().GetStartedAt().AsTime()
	var lostAt, servesSince time.Time
	isDown := false
	for _, t := range tasks {
		n, _ := d.st.Node(t.GetNodeId())
		last, silenceEnd := contact(t.GetNodeId())
		if lifecycle.Down(n) {
			silenceEnd = n.GetStatus().GetSince().AsTime()
		}
		if lifecycle.TakesConnections(t, n) {
			servesSince = earlier(servesSince, guard.ServingSince(t))
			loss.silence = max(loss.silence, d.now.Sub(last))
		}
		if hasRunDuring(t, period{start, silenceEnd}) {
			lostAt = later(lostAt, silenceEnd)
			isDown = isDown || lifecycle.Down(n)
		}
	}
	switch isAwaited := servesSince.IsZero() && slices.ContainsFunc(tasks, lifecycle.Wanted); {
	case isDown && isAwaited:
		loss.gap.end, loss.gap.isOpen = d.now, true
	case !lostAt.IsZero():
		loss.gap.end = later(lostAt, servesSince)
	}
	return loss
}

// hasRunDuring reports whether a task may have served at any time in a period.
func hasRunDuring(t *clusterpb.Task, p period) bool {
	hasStarted := t.GetRunningAt() != nil && t.GetRunningAt().AsTime().Before(p.end)
	wasStoppedEarlier := !lifecycle.Wanted(t) && t.GetDesiredAt().AsTime().Before(p.start)
	return p.end.After(p.start) && hasStarted && !wasStoppedEarlier
}

// warmAt returns when the warm-up after the last loss ends.
func (l nodeLoss) warmAt() time.Time {
	if l.gap.end.IsZero() {
		return time.Time{}
	}
	return l.gap.end.Add(guard.DefaultWarmUp)
}

// confirmed returns a trial without the requests that may have failed because of a loss that is not detected yet.
func (l nodeLoss) confirmed(t trial) trial {
	t.next = without(t.next, func(r response) bool { return r.age < l.silence })
	return t
}
