// Package slotcache lets a controller plan only the slots of a service that may need a change.
//
// After a plan, the controller marks the slots that need nothing, however much time passes. A slot loses its mark when
// one of its tasks, their nodes or its rollout progress changes. All slots lose their marks when anything else in the
// service changes, or the cluster object. A mark must therefore depend on nothing else. Marks only save work: a plan
// decides the same without them.
package slotcache

import (
	"cmp"
	"iter"
	"slices"

	"github.com/muster/muster/internal/task/pacing"
	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/raftstore/state"
)

// Cache holds one controller's marks. The zero value is empty.
type Cache struct {
	state    *state.State
	services map[string]*Slots
}

// Of returns the slots of a service. They keep their marks only if s is the state that was last passed to Observe.
func (c *Cache) Of(s *state.State, serviceID string) *Slots {
	if slots := c.services[serviceID]; slots != nil && s == c.state {
		return slots
	}
	slots := new(Slots)
	for t := range s.TasksOf(serviceID) {
		slots.replace(nil, t)
	}
	if _, exists := s.Service(serviceID); exists && s == c.state {
		c.services[serviceID] = slots
	}
	return slots
}

// Observe implements control.Controller.Observe.
func (c *Cache) Observe(d control.Delta) {
	if c.state != d.Before || d.Before.Cluster() != d.After.Cluster() {
		c.services = make(map[string]*Slots)
	}
	c.state = d.After
	for _, t := range d.Tasks {
		if slots := c.services[cmp.Or(t.After, t.Before).GetServiceId()]; slots != nil {
			slots.replace(t.Before, t.After)
		}
	}
	for ref := range d.Refs {
		switch {
		case ref.Kind == state.KindService && c.services[ref.ID] != nil:
			c.observeService(d, ref.ID)
		case ref.Kind == state.KindNode:
			for t := range d.After.TasksOn(ref.ID) {
				if own := c.services[t.GetServiceId()]; own != nil {
					own.Set(t.GetSlot(), None)
				}
			}
		}
	}
}

func (c *Cache) observeService(d control.Delta, id string) {
	old, _ := d.Before.Service(id)
	now, _ := d.After.Service(id)
	if !pacing.SameButProgress(old, now) {
		delete(c.services, id)
		return
	}
	changed, dropped := rollout.Changes(old.GetUpdate(), now.GetUpdate())
	for _, e := range changed {
		c.services[id].Set(e.GetSlot(), None)
	}
	for _, number := range dropped {
		c.services[id].Set(number, None)
	}
}

// Mark records why a slot needs no plan. A controller may define additional marks.
type Mark uint8

// None is the mark of a slot that must be planned.
const None Mark = 0

// Idle marks a slot that has no effect on a plan.
const Idle Mark = 1

// Slots holds the tasks and the marks of a service, indexed by slot number. That number is at most spec.MaxReplicas,
// or a node's index.
type Slots []markedSlot

type markedSlot struct {
	tasks []*clusterpb.Task // by ID
	mark  Mark
}

// replace records a change of a task. One version may be nil. A task never moves to another slot.
func (m *Slots) replace(old, now *clusterpb.Task) {
	t := cmp.Or(now, old)
	m.Set(t.GetSlot(), None)
	own := &(*m)[t.GetSlot()]
	i, found := slices.BinarySearchFunc(own.tasks, t, func(a, b *clusterpb.Task) int { return cmp.Compare(a.GetId(), b.GetId()) })
	if found {
		own.tasks = slices.Delete(own.tasks, i, i+1)
	}
	if now != nil {
		own.tasks = slices.Insert(own.tasks, i, now)
	}
}

// Set marks a slot.
func (m *Slots) Set(number uint32, mark Mark) {
	*m = append(*m, make(Slots, max(0, int(number)+1-len(*m)))...)
	(*m)[number].mark = mark
}

// Marked reports whether a slot has a mark.
func (m *Slots) Marked(number uint32) bool {
	return int(number) < len(*m) && (*m)[number].mark != None
}

// With yields the numbers of the slots that have the given mark, in ascending or descending order.
func (m *Slots) With(mark Mark, descending bool) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for number := range *m {
			if descending {
				number = len(*m) - 1 - number
			}
			if (*m)[number].mark == mark && !yield(uint32(number)) {
				return
			}
		}
	}
}

// Unmarked returns the tasks of the slots without a mark, and the number of marked slots.
func (m *Slots) Unmarked() (tasks []*clusterpb.Task, marked int) {
	for _, s := range *m {
		if s.mark == None {
			tasks = append(tasks, s.tasks...)
		} else {
			marked++
		}
	}
	return tasks, marked
}
