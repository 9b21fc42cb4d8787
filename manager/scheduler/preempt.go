package scheduler

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/muster/muster/manager/allocator"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// nobody is a ceiling below every priority: it admits no victim, so only room that
// is being freed anyway counts.
const nobody = math.MinInt32

// preemption makes room for tasks by stopping tasks of a lower priority. It is
// made anew for each pass, and looks at a node's tasks only when it has to.
type preemption struct {
	state   *state.State
	cluster *cluster
	// priorities are those that services have, the lowest first.
	priorities []int32
	candidates map[*host][]candidate
	budgets    map[string]int // what is left of them, by service
}

func newPreemption(s *state.State, c *cluster) *preemption {
	priorities := make(map[int32]bool)
	for svc := range s.Services() {
		priorities[svc.GetSpec().GetPriority()] = true
	}
	return &preemption{
		state: s, cluster: c, priorities: slices.Sorted(maps.Keys(priorities)),
		candidates: make(map[*host][]candidate), budgets: make(map[string]int),
	}
}

// holdForRetries keeps the room of rejected tasks above a priority while their
// replacements wait out the restart delay. Otherwise a service with a wrong image
// would let its victims back in and preempt them again at every attempt.
func (p *preemption) holdForRetries(priority int32) {
	c := p.cluster
	c.delayed = slices.DeleteFunc(c.delayed, func(t *clusterpb.Task) bool {
		if priorityOf(p.state, t) <= priority {
			return false
		}
		old, _ := c.task(t.GetPredecessor())
		if h := c.byID[old.GetNodeId()]; h != nil && old.GetStatus().GetState() == lifecycle.Rejected {
			h.take(t)
		}
		return true
	})
}

// makeRoom nominates nodes for the unplaced tasks of groups with one priority, and
// returns the changes that stop their victims. The tasks are placed by a later
// pass, when the room is free.
func (p *preemption) makeRoom(level []*group, free *allocator.Pass) (changes []*raftpb.Change) {
	lower, _ := slices.BinarySearch(p.priorities, level[0].priority)
	if lower == 0 {
		return nil
	}
	p.renew(level)
	ceilings := append([]int32{nobody}, p.priorities[:lower]...)
	for _, g := range level {
		var unbound []*unplaced
		for _, u := range g.unplaced {
			switch {
			case u.nominated:
			case u.only == nil:
				unbound = append(unbound, u)
			case p.fits(g, u.only, g.priority-1):
				changes = append(changes, p.preempt(g, u, u.only, free)...)
			default:
				p.blameBudget(g, []*host{u.only}, u)
			}
		}
		if len(unbound) > 0 {
			changes = append(changes, p.anywhere(g, unbound, ceilings, free)...)
		}
	}
	return changes
}

// renew nominates the nodes again on which victims of earlier passes are stopping.
// It comes first, so that no task counts on room that was made for another.
func (p *preemption) renew(level []*group) {
	made := make(map[string]*host) // by the task that it is for
	for _, h := range p.cluster.hosts {
		for _, t := range h.stopping {
			made[t.GetPreemptedBy()] = h
		}
	}
	for _, g := range level {
		for _, u := range g.unplaced {
			if h := made[u.task.GetId()]; h != nil && p.fits(g, h, nobody) {
				u.nominate(g, h)
			}
		}
	}
}

// anywhere makes room for tasks that may go to any node. Victims of one priority
// are used up in the whole cluster before those of the next; among the nodes that
// have some, the usual order of placement decides.
func (p *preemption) anywhere(g *group, tasks []*unplaced, ceilings []int32, free *allocator.Pass) (changes []*raftpb.Change) {
	hosts := p.cluster.hosts
	if !slices.ContainsFunc(hosts, func(h *host) bool { return p.fits(g, h, g.priority-1) }) {
		ceilings = nil // a task that fits nowhere costs one look at the nodes, not one per priority
	}
	for _, ceiling := range ceilings {
		fits := func(h *host) bool { return p.fits(g, h, ceiling) }
		g.tree = p.cluster.arrange(g, func(*host) bool { return true })
		for h := g.tree.next(fits); h != nil; h = g.tree.next(fits) {
			changes = append(changes, p.preempt(g, tasks[0], h, free)...)
			if tasks = tasks[1:]; len(tasks) == 0 {
				return changes
			}
		}
	}
	p.blameBudget(g, hosts, tasks...)
	return changes
}

// preempt stops what is in the way of a task on a node where it fits that way.
func (p *preemption) preempt(g *group, u *unplaced, h *host, free *allocator.Pass) (changes []*raftpb.Change) {
	victims, _ := p.victims(g, h, g.priority-1)
	if len(victims) > 0 {
		// A task without an address could not use the room, and its victims would return.
		if _, err := free.Attach(u.task); err != nil {
			u.why = err.Error()
			return nil
		}
	}
	why := fmt.Sprintf("preempted by %s (priority %d)", u.task.GetServiceName(), g.priority)
	for _, v := range victims {
		p.evict(v, h)
		changes = append(changes, state.PreemptTask(v.GetId(), u.task.GetId(), why))
	}
	u.nominate(g, h)
	return changes
}

// nominate keeps room on a node for the task, for the rest of the pass.
func (u *unplaced) nominate(g *group, h *host) {
	defer h.without(h.stopping)() // it is to get their named resources
	h.take(u.task)
	g.placed(h)
	u.nominated, u.why = true, "waiting for tasks to stop on node "+hostname(h)
}

// blameBudget adds to the reason of tasks that a budget keeps them off one of the
// nodes, if that is so.
func (p *preemption) blameBudget(g *group, hosts []*host, tasks ...*unplaced) {
	for _, h := range hosts {
		if why := p.protected(g, h); why != "" {
			for _, u := range tasks {
				u.why += "; " + why
			}
			return
		}
	}
}
