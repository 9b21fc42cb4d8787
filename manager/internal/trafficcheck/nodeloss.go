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

// nodeLoss describes the nodes that run a service or another server of its stack, since the start of its rollout.
type nodeLoss struct {
	// gap ends with the last silence of a node, or when each service has recovered from the loss of one. It has no start.
	gap gap
	// warmAt is when the warm-up after the last recovery ends.
	warmAt time.Time
	// unserved names the services that have had no serving task since they lost a node.
	unserved []string
	// isConfirmed is set if each node has sent a message since the version first seemed to fail.
	isConfirmed bool
}

// lossWatch is the memory of one rollout about lost nodes. The state does not show a loss once the node is back or removed.
type lossWatch struct {
	specVersion uint64
	// lostUntil has, by service ID, the last time at which a service lacked a task because of a lost node.
	lostUntil map[string]time.Time
	// resumedAt is the end of the last silence.
	resumedAt time.Time
	// failingSince is set while a failure awaits its confirmation.
	failingSince time.Time
	// nodes has the last known version of each node with a task, by ID.
	nodes map[string]*clusterpb.Node
}

// observe updates the memory, and returns the losses up to the time of d.
func (w *lossWatch) observe(d deploy, contact Contact) (loss nodeLoss) {
	if w.lostUntil == nil || w.specVersion != d.svc.GetSpecVersion() {
		*w = lossWatch{specVersion: d.svc.GetSpecVersion(), lostUntil: make(map[string]time.Time)}
	}
	contact = cached(contact)
	loss.isConfirmed = !w.failingSince.IsZero()
	var recoveredAt time.Time
	servers := append(filter(d.neighbors, d.isServer), d.svc)
	rebooted := w.noteBoots(d, servers)
	for _, svc := range servers {
		h := d.hostsOf(svc, contact, rebooted)
		lostUntil := later(w.lostUntil[svc.GetId()], h.lostAt)
		// After a reboot, the old task seems to serve until its node reports it.
		isRecovering := !h.lostAt.IsZero() || d.now.Sub(lostUntil) < guard.DefaultWarmUp
		if isRecovering && h.isUnserved {
			lostUntil = d.now
			loss.unserved = append(loss.unserved, svc.GetSpec().GetName())
		}
		w.lostUntil[svc.GetId()] = lostUntil
		w.resumedAt = later(w.resumedAt, h.resumedAt)
		recoveredAt = later(recoveredAt, lostUntil)
		loss.isConfirmed = loss.isConfirmed && h.heardAt.After(w.failingSince)
	}
	loss.gap = gap{period: period{end: later(w.resumedAt, recoveredAt)}, isOpen: len(loss.unserved) > 0}
	loss.warmAt = recoveredAt.Add(guard.DefaultWarmUp)
	return loss
}

// noteBoots returns the nodes of some services that have rebooted since the last call. A reboot that is shorter than the
// node's lease does not mark it down.
func (w *lossWatch) noteBoots(d deploy, services []*clusterpb.Service) (rebooted map[string]bool) {
	known := w.nodes
	w.nodes, rebooted = make(map[string]*clusterpb.Node), make(map[string]bool)
	for _, svc := range services {
		for _, t := range d.tasksOf(svc) {
			n, _ := d.st.Node(t.GetNodeId())
			w.nodes[n.GetId()] = n
			rebooted[n.GetId()] = lifecycle.HasRebooted(known[n.GetId()], n)
		}
	}
	return rebooted
}

// setFailing records whether a failure awaits its confirmation.
func (w *lossWatch) setFailing(isFailing bool, now time.Time) {
	switch {
	case !isFailing:
		w.failingSince = time.Time{}
	case w.failingSince.IsZero():
		w.failingSince = now
	}
}

// hosts summarizes the nodes of one service's tasks.
type hosts struct {
	// heardAt is a time after which each node with a serving task has sent a message. A daemon that has announced its stop
	// is exempt, because its tasks keep serving.
	heardAt time.Time
	// lostAt is when a node was last lost, and resumedAt when a silence last ended. Both are during the rollout.
	lostAt, resumedAt time.Time
	// isUnserved is set if the service should have a serving task, and has none.
	isUnserved bool
}

func (d deploy) hostsOf(svc *clusterpb.Service, contact Contact, rebooted map[string]bool) hosts {
	tasks, start := d.tasksOf(svc), d.svc.GetUpdate().GetStartedAt().AsTime()
	h := hosts{heardAt: d.now, isUnserved: slices.ContainsFunc(tasks, lifecycle.Wanted)}
	for _, t := range tasks {
		n, _ := d.st.Node(t.GetNodeId())
		last, resumed := contact(t.GetNodeId())
		if lostAt := d.lostAt(n, rebooted[n.GetId()]); hasRunDuring(t, period{start, lostAt}) {
			h.lostAt = later(h.lostAt, lostAt)
		}
		if hasRunDuring(t, period{start, resumed}) {
			h.resumedAt = later(h.resumedAt, resumed)
		}
		if !lifecycle.TakesConnections(t, n) {
			continue
		}
		h.isUnserved = false
		if !n.GetStatus().GetAnnounced() && last.Before(h.heardAt) {
			h.heardAt = last
		}
	}
	return h
}

// lostAt returns when a node was marked down, or the zero time. A host that shuts down stops its tasks earlier, so it is
// lost now, as is one that has just rebooted.
func (d deploy) lostAt(n *clusterpb.Node, hasRebooted bool) time.Time {
	switch {
	case lifecycle.Down(n):
		return n.GetStatus().GetSince().AsTime()
	case n.GetDescription().GetStopping(), hasRebooted:
		return d.now
	}
	return time.Time{}
}

// hasRunDuring reports whether a task may have served at any time in a period.
func hasRunDuring(t *clusterpb.Task, p period) bool {
	hasStarted := t.GetRunningAt() != nil && t.GetRunningAt().AsTime().Before(p.end)
	wasStoppedEarlier := !lifecycle.Wanted(t) && t.GetDesiredAt().AsTime().Before(p.start)
	return p.end.After(p.start) && hasStarted && !wasStoppedEarlier
}

// cached calls contact once for each node, because it takes the lock that heartbeats need.
func cached(contact Contact) Contact {
	type times struct{ last, resumed time.Time }
	known := make(map[string]times)
	return func(nodeID string) (last, resumed time.Time) {
		t, ok := known[nodeID]
		if !ok {
			t.last, t.resumed = contact(nodeID)
			known[nodeID] = t
		}
		return t.last, t.resumed
	}
}
