package fill

import (
	"cmp"
	"slices"

	"github.com/muster/muster/internal/kube/kubepod"
	"github.com/muster/muster/manager/internal/takeover"
	"github.com/muster/muster/manager/orchestrator/restart"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// reconcileSlot returns the changes that leave the slot with one desired task, on a node that can run the task. During
// a rollout or a replacement the slot may have several desired tasks.
func (p planner) reconcileSlot(s slot.Slot) (changes []*raftpb.Change) {
	if n, is := p.nodes.Node(s.Node); is && slot.Rests(p.svc, n) {
		return p.planUnavailableNode(s, n)
	}
	var placed, leaving, stranded []*clusterpb.Task
	for _, t := range s.Wanted() {
		switch lost := slot.Lost(t, p.nodes.Node); {
		case p.waitsForNode(t, s):
			placed = append(placed, t)
		case p.isStranded(t):
			stranded = append(stranded, t)
		case lost != "":
			// Set the desired state to shutdown, so that the task is stopped if the node returns.
			changes = append(changes, slot.Desire(t, lifecycle.Shutdown, lost))
		case t.GetCanary() && p.reasonToLeave(t) != "":
			changes = append(changes, slot.Desire(t, lifecycle.Shutdown, p.reasonToLeave(t)))
		case t.GetCanary():
			// A canary runs next to the slot's own task; package update manages it.
		case p.reasonToLeave(t) != "":
			leaving = append(leaving, t)
		default:
			placed = append(placed, t)
		}
	}
	if len(placed) == 1 && p.isAbandoned(placed[0], s) { // the next plan refills the slot
		return append(changes, slot.Desire(placed[0], lifecycle.Remove, "its update has failed"))
	}
	placed, recalled := p.withoutStandby(placed)
	placed, extra := p.deduplicate(p.withoutRebalanceTask(placed))
	changes = slices.Concat(changes, recalled, extra, p.stopStranded(stranded, placed), p.removeFailedReplacements(s))
	if len(placed) > 0 {
		return append(changes, p.stopLeaving(p.withoutNeeded(leaving, placed), placed)...)
	}
	own := s.WithoutCanaries()
	if len(own.Tasks) == 0 { // only canaries remain; the slot's regular tasks were deleted
		if len(s.Wanted()) > 0 {
			return changes
		}
		own = s
	}
	return append(changes, p.refill(own, leaving, stranded)...)
}

// withoutRebalanceTask filters out the task that a rebalance has started, unless it is the only task in the list.
// Package rebalance decides whether the old or the new task stays.
func (p planner) withoutRebalanceTask(tasks []*clusterpb.Task) []*clusterpb.Task {
	if len(tasks) < 2 {
		return tasks
	}
	return slices.DeleteFunc(tasks, func(t *clusterpb.Task) bool { return t.GetId() == p.svc.GetRebalance().GetTaskId() })
}

// reasonToLeave returns why the task has to leave a working node, or "".
func (p planner) reasonToLeave(t *clusterpb.Task) string {
	return p.reasonToLeaveAmong(t, p.nodes.Node)
}

func (p planner) reasonToLeaveAmong(t *clusterpb.Task, nodes slot.Nodes) string {
	drained := slot.Drained(t, nodes)
	if drained != "" && p.survivesShutdown(t) {
		drained = ""
	}
	return cmp.Or(drained, slot.Expelled(t, p.svc, nodes), slot.Misplaced(t, p.svc, nodes))
}

// planUnavailableNode returns the changes for a global service's slot whose node takes no new tasks. The slot's tasks
// cannot move to another node. Tasks on a paused node are left alone, as in Docker. Tasks that may be serving on a down
// node are also left alone, because the node may just be partitioned from the managers.
func (p planner) planUnavailableNode(s slot.Slot, n *clusterpb.Node) (changes []*raftpb.Change) {
	reason := slot.Emptied(n)
	for _, t := range s.Wanted() {
		mayServe := lifecycle.Serving(t) || lifecycle.Unready(t) || p.isStranded(t) && takeover.IsStateless(p.svc, t)
		switch {
		case reason != "" && !p.survivesShutdown(t):
			changes = append(changes, slot.Desire(t, lifecycle.Shutdown, reason))
		case lifecycle.Down(n) && !mayServe && !p.outlastsOutages(t.GetSpec()):
			changes = append(changes, slot.Desire(t, lifecycle.Shutdown, kubepod.NodeDown))
		}
	}
	return changes
}

// retire sets the desired state of exited tasks to shutdown once they have a successor, regardless of which controller
// created the successor. As in Docker, the exited tasks then no longer match a filter for the desired state running. If
// the given changes create no successor, retire leaves the newest task to the restart policy, which records why the
// task is not restarted.
func retire(s slot.Slot, changes []*raftpb.Change) []*raftpb.Change {
	followed := slices.ContainsFunc(changes, func(c *raftpb.Change) bool { return c.GetCreateTask() != nil })
	newest := []*clusterpb.Task{s.Newest()}
	if own := s.WithoutCanaries(); len(own.Tasks) > 0 {
		newest = append(newest, own.Newest())
	}
	for _, t := range s.Tasks {
		left := !followed && slices.Contains(newest, t)
		isChanged := func(c *raftpb.Change) bool { return c.GetSetDesired().GetId() == t.GetId() }
		if !left && t.GetDesired() <= lifecycle.Running && lifecycle.Ended(t.GetStatus().GetState()) && !slices.ContainsFunc(changes, isChanged) {
			changes = append(changes, slot.Desire(t, lifecycle.Shutdown, ""))
		}
	}
	return changes
}

// withoutNeeded filters out the leaving tasks whose replacements are all behind a closed tunnel. The scheduler makes no
// such assignment, but a tunnel may close afterward.
func (p planner) withoutNeeded(leaving, placed []*clusterpb.Task) []*clusterpb.Task {
	return slices.DeleteFunc(leaving, func(old *clusterpb.Task) bool {
		return !slices.ContainsFunc(placed, func(t *clusterpb.Task) bool { return p.paths().Strands(p.svc, old, t.GetNodeId()) == "" })
	})
}

// stopLeaving stops the tasks that have to leave their nodes. A serving task is stopped once its replacement is
// serving. An unready task may serve again, so it stays until its replacement has a node. Any other task is stopped
// immediately, as is every task of a service that permits neither an overlap nor a handover (see slot.Overlaps and
// slot.HandsOver). If the task's host is shutting down and the replacement cannot be scheduled, the task is stopped
// without waiting.
func (p planner) stopLeaving(leaving, placed []*clusterpb.Task) (changes []*raftpb.Change) {
	serves := slices.ContainsFunc(placed, lifecycle.Serving)
	noPlace := len(placed) > 0 && !slices.ContainsFunc(placed, func(t *clusterpb.Task) bool { return !slot.Unplaceable(t) })
	assigned := slices.ContainsFunc(placed, hasNode)
	stopsAtOnce := len(leaving) > 0 && !slot.Overlaps(p.svc) && !slot.HandsOver(p.svc)
	for _, t := range leaving {
		needed := lifecycle.Serving(t) || lifecycle.Unready(t) && !assigned
		if serves || !needed || p.blocksStandby(t, placed) || stopsAtOnce || noPlace && slot.Stopping(t, p.nodes.Node) {
			changes = append(changes, slot.Desire(t, lifecycle.Shutdown, p.reasonToLeave(t)))
		}
	}
	return changes
}

// refill gives the slot a new task. The restart delay applies only after a task that exited on its
// own, not after the loss of a node.
func (p planner) refill(s slot.Slot, leaving, stranded []*clusterpb.Task) []*raftpb.Change {
	next, last := slot.TemplateFor(p.svc, s), s.Newest()
	switch {
	case kubepod.IsJob(p.svc):
		return p.retryJobPod(s)
	case kubepod.IsBare(p.svc) && kubepod.Terminated(last), slot.Interrupted(p.svc, last):
		return nil
	}
	changes := p.stopLeaving(leaving, nil)
	if old := p.incumbent(leaving, stranded); old != nil {
		hasFailed := lifecycle.EndedByItself(last.GetStatus().GetState()) && last.GetSpecVersion() == next.SpecVersion
		if hasFailed && takeover.IsStateless(p.svc, old) { // last is an earlier replacement for old
			return append(changes, restart.After(next, s, p.id, p.now)...)
		}
		t := next.Successor(p.id(), s, last, p.now)
		t.Predecessor = old.GetId()
		return append(changes, state.CreateTask(slot.HoldBack(t)))
	}
	// A job task that was requested to stop does not count as an attempt, regardless of its exit status.
	interrupted := spec.IsJob(p.svc.GetSpec()) && lifecycle.Asked(last)
	if lifecycle.EndedByItself(last.GetStatus().GetState()) && !interrupted {
		return append(changes, restart.After(next, s, p.id, p.now)...)
	}
	t := next.Successor(p.id(), s, last, p.now)
	if old := s.LastToStop(p.nodes.Node); old != nil && !p.mayOverlap(old) {
		t.Predecessor = old.GetId()
		slot.HoldBack(t)
	}
	return append(changes, state.CreateTask(t))
}

// mayOverlap reports whether a replacement may start before the old task has stopped.
func (p planner) mayOverlap(old *clusterpb.Task) bool {
	return (lifecycle.Serving(old) || lifecycle.Unready(old) || kubepod.Deleted(old)) && slot.Overlaps(p.svc)
}
