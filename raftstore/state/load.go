package state

import (
	"cmp"
	"iter"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/constraint"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
)

// Load holds the totals of a node's regular tasks. A task is regular if it should run and occupies no resources other
// than CPU and memory. The totals let the scheduler plan without visiting every task.
type Load struct {
	// Tasks counts the regular tasks. Irregular counts the other unfinished tasks.
	Tasks, Irregular int
	// NanoCPUs and MemoryBytes are the regular tasks' reservations.
	NanoCPUs, MemoryBytes int64
}

// Loads yields the ID and the load of each node that has unfinished tasks, ordered by ID.
func Loads(s *State) iter.Seq2[string, Load] {
	return func(yield func(string, Load) bool) {
		databaseOf(s).loads.ascend("", "", func(i item[Load]) bool { return yield(i.key, i.value) })
	}
}

// LoadOn returns the load of one node.
func LoadOn(s *State, nodeID string) Load {
	load, _ := databaseOf(s).loads.get("", nodeID)
	return load
}

// IrregularTasks yields the tasks that affect placement but are not part of a [Load], ordered by ID. These are the
// tasks that are stopping, the unassigned tasks that wait for a restart delay, and the assigned tasks with fixed host
// ports, generic resources or task affinities.
func IrregularTasks(s *State) iter.Seq[*clusterpb.Task] {
	return objectsOf(s).tasks.with(taskIrregular, "")
}

func isIrregular(t *clusterpb.Task) bool {
	if t.GetNodeId() == "" {
		return t.GetDesired() == lifecycle.Pending
	}
	return !lifecycle.Ended(t.GetStatus().GetState()) && (t.GetDesired() > lifecycle.Running || len(t.GetGeneric()) > 0 ||
		slices.ContainsFunc(t.GetPorts(), port.IsFixedOnHost) || len(t.GetSpec().GetPlacement().GetTaskAffinities()) > 0 ||
		len(constraint.RequiredAffinities(t.GetSpec().GetPlacement().GetAffinities())) > 0)
}

func loadOf(t *clusterpb.Task) Load {
	if t.GetNodeId() == "" || lifecycle.Ended(t.GetStatus().GetState()) {
		return Load{}
	}
	if isIrregular(t) {
		return Load{Irregular: 1}
	}
	reserved := pod.Reservations(t.GetSpec())
	return Load{Tasks: 1, NanoCPUs: reserved.GetNanoCpus(), MemoryBytes: reserved.GetMemoryBytes()}
}

// updateLoad accounts for a change of a task. Either version may be nil. A task never moves to another node.
func (tx *tx) updateLoad(old, now *clusterpb.Task) {
	before, after := loadOf(old), loadOf(now)
	if before == after {
		return
	}
	node := cmp.Or(now.GetNodeId(), old.GetNodeId())
	total, _ := tx.loads.get("", node)
	total.Tasks += after.Tasks - before.Tasks
	total.NanoCPUs += after.NanoCPUs - before.NanoCPUs
	total.MemoryBytes += after.MemoryBytes - before.MemoryBytes
	total.Irregular += after.Irregular - before.Irregular
	if total == (Load{}) {
		tx.loads.delete("", node)
	} else {
		tx.loads.put("", node, total)
	}
}
