package slot

import (
	"fmt"
	"iter"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// Slot is one replica position of a service, with the tasks that have occupied it.
type Slot struct {
	// Number counts from 1. In a global service it is the node's index.
	Number uint32
	// Node is the ID of the slot's node in a global service, and "" otherwise.
	Node string
	// Tasks lists the tasks that are not marked for removal, newest first. There is at least one.
	Tasks []*clusterpb.Task
}

// Group sorts the tasks of one service into slots, ordered by number. Tasks that are marked for
// removal belong to no slot.
func Group(tasks iter.Seq[*clusterpb.Task]) []Slot {
	all := slices.Collect(tasks)
	order := make([]uint64, 0, len(all)) // the slot number and the position in all; integers sort fastest
	for i, t := range all {
		if t.GetDesired() < lifecycle.Remove {
			order = append(order, uint64(t.GetSlot())<<32|uint64(i))
		}
	}
	slices.Sort(order)
	sorted, slots := make([]*clusterpb.Task, len(order)), make([]Slot, 0, len(order))
	start := 0
	for i, key := range order {
		sorted[i] = all[uint32(key)]
		if end := i + 1; end == len(order) || order[end]>>32 != key>>32 {
			own := sorted[start:end:end]
			slices.SortFunc(own, lifecycle.NewestFirst)
			slots, start = append(slots, Slot{Number: own[0].GetSlot(), Node: own[0].GetSlotNodeId(), Tasks: own}), end
		}
	}
	return slots
}

// Newest returns the task created last.
func (s Slot) Newest() *clusterpb.Task { return s.Tasks[0] }

// Wanted returns the tasks that should run now or later, the newest first.
func (s Slot) Wanted() (out []*clusterpb.Task) {
	for _, t := range s.Tasks {
		if lifecycle.Wanted(t) {
			out = append(out, t)
		}
	}
	return out
}

// WithoutCanaries returns the slot without its canary tasks.
func (s Slot) WithoutCanaries() Slot {
	own := Slot{Number: s.Number, Node: s.Node}
	for _, t := range s.Tasks {
		if !t.GetCanary() {
			own.Tasks = append(own.Tasks, t)
		}
	}
	return own
}

// Serving returns a task of the slot that accepts connections, or nil.
func (s Slot) Serving() *clusterpb.Task {
	for _, t := range s.Tasks {
		if lifecycle.Serving(t) {
			return t
		}
	}
	return nil
}

// LastToStop returns the task that the slot's next task has to wait for, or nil. Among the tasks that may still be
// running, it picks the task in the most advanced state.
func (s Slot) LastToStop(nodes Nodes) (last *clusterpb.Task) {
	for _, t := range s.Tasks {
		if !Stopped(t, nodes) && (last == nil || t.GetStatus().GetState() > last.GetStatus().GetState()) {
			last = t
		}
	}
	return last
}

// Find returns the slot's task with that id, or nil.
func (s Slot) Find(id string) *clusterpb.Task {
	for _, t := range s.Tasks {
		if t.GetId() == id {
			return t
		}
	}
	return nil
}

// Cause describes why a task exited. It ignores the wait reason in the task's status, because that text
// describes why the task's predecessor exited.
func Cause(t *clusterpb.Task) string {
	status := t.GetStatus()
	switch {
	case status.GetErr() != "" && status.GetErr() != t.GetDesiredReason():
		return status.GetErr()
	case pod.MainStatus(status).GetOomKilled():
		return "out of memory"
	case pod.MainStatus(status) != nil:
		return fmt.Sprintf("exit status %d", pod.MainStatus(status).GetExitCode())
	}
	return lifecycle.Name(status.GetState())
}
