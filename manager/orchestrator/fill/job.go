package fill

import (
	"cmp"
	"slices"

	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/job"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// run returns the changes that advance the current run of a job. It starts slots up to the job's concurrency limit. The
// restart policy then retries each slot until it finishes. Tasks left from an earlier run are stopped first.
func (p planner) run(tasks []*clusterpb.Task, slots []slot.Slot, missing []slot.New) (changes []*raftpb.Change) {
	open := job.IsOpen(p.svc)
	if open && slot.EndedBy(p.svc, slices.Values(tasks)) != clusterpb.JobRun_RULE_UNSPECIFIED {
		return nil // stopping tasks now could change the outcome before package runs has recorded it
	}
	var waiting []slot.Slot
	for _, s := range slots {
		switch {
		case !open:
			changes = append(changes, finish(s, cmp.Or(job.TimeoutMessage(job.Current(p.svc.GetJob())), "its run has ended"))...)
		case s.Completed(p.svc):
			// Stop any replacement task that the slot still has. Such a task exists if the original task was presumed
			// lost with its node but completed anyway.
			changes = append(changes, finish(s, "another task has completed")...)
		case s.Begun(p.svc):
			changes = append(changes, retire(s, p.reconcileSlot(s))...)
		default:
			changes = append(changes, finish(s, "its run was replaced")...)
			if n, isNode := p.nodes.Node(s.Node); !isNode || !slot.Rests(p.svc, n) {
				waiting = append(waiting, s)
			}
		}
	}
	if !open || slices.ContainsFunc(tasks, p.isFromEarlierRun) {
		return changes
	}
	for _, s := range missing {
		waiting = append(waiting, s.Slot)
	}
	next := slot.Current(p.svc)
	for _, s := range waiting[:min(slot.Room(p.svc, slots), len(waiting))] {
		changes = append(changes, state.CreateTask(next.Task(p.id(), s, p.now)))
	}
	return changes
}

// isFromEarlierRun reports whether the task belongs to an earlier run and may still be running.
func (p planner) isFromEarlierRun(t *clusterpb.Task) bool {
	return !slot.InRun(t, p.svc) && !slot.Stopped(t, p.nodes.Node)
}

// finish sets a terminal desired state on all tasks of a job's slot. reason is recorded for the
// tasks that have not exited.
func finish(s slot.Slot, reason string) (changes []*raftpb.Change) {
	for _, t := range s.Tasks {
		switch {
		case t.GetDesired() > lifecycle.Running:
		case t.GetStatus().GetState() == lifecycle.Complete:
			changes = append(changes, slot.Desire(t, lifecycle.Complete, ""))
		case lifecycle.Ended(t.GetStatus().GetState()):
			changes = append(changes, slot.Desire(t, lifecycle.Shutdown, ""))
		default:
			changes = append(changes, slot.Desire(t, lifecycle.Shutdown, reason))
		}
	}
	return changes
}
