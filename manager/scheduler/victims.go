package scheduler

import (
	"cmp"
	"slices"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
)

// victimCandidate is a task that could be preempted: it has a node and is not being stopped.
type victimCandidate struct {
	task     *clusterpb.Task
	priority int32
}

// candidatesOn returns the tasks on a node whose priority is at most the given ceiling, in eviction order: lowest
// priority first, then tasks that are not serving, then the newest, which have the least work to lose.
func (p *preemption) candidatesOn(h *host, ceiling int32) (tasks []*clusterpb.Task) {
	all, known := p.candidates[h]
	if !known {
		for t := range p.state.TasksOn(h.node.GetId()) {
			if lifecycle.Wanted(t) {
				all = append(all, victimCandidate{t, priorityOf(p.state, t)})
			}
		}
		slices.SortFunc(all, func(a, b victimCandidate) int {
			return cmp.Or(cmp.Compare(a.priority, b.priority), cmp.Compare(cost(a.task), cost(b.task)), lifecycle.NewestFirst(a.task, b.task))
		})
		p.candidates[h] = all
	}
	for _, c := range all {
		if c.priority <= ceiling {
			tasks = append(tasks, c.task)
		}
	}
	return tasks
}

// victims returns the tasks that must stop for a task of the group to fit on a node. It considers only tasks whose
// priority is at most the given ceiling, and respects their services' preemption budgets. The list is empty if the
// tasks that are already stopping free enough capacity. ok is false if no set of victims frees enough capacity.
func (p *preemption) victims(g *group, h *host, ceiling int32) (victims []*clusterpb.Task, ok bool) {
	return g.blockingTasks(h, p.affordable(p.candidatesOn(h, ceiling)))
}

// fits reports whether a node would have enough capacity if tasks with a priority of at most the given ceiling were
// preempted.
func (p *preemption) fits(g *group, h *host, ceiling int32) bool {
	_, ok := p.victims(g, h, ceiling)
	return ok
}

// blockingTasks returns which of the tasks must stop for a task of the group to fit. Like
// kube-scheduler, it removes them all and then, in reverse order, puts each task back if the new
// task still fits.
func (g *group) blockingTasks(h *host, tasks []*clusterpb.Task) (victims []*clusterpb.Task, ok bool) {
	defer h.without(h.stopping)()
	restore := h.without(tasks)
	if g.rejectionReason(h) != "" {
		restore()
		return nil, false
	}
	for _, t := range slices.Backward(tasks) {
		h.reserve(t)
		if g.capacityShortfall(h) != "" {
			h.release(t)
			victims = append(victims, t)
		}
	}
	for _, t := range victims {
		h.reserve(t)
	}
	return victims, true
}

// evict counts a task as stopping for the rest of the pass.
func (p *preemption) evict(t *clusterpb.Task, h *host) {
	p.budgets[t.GetServiceId()] = p.budget(t.GetServiceId()) - cost(t)
	p.candidates[h] = slices.DeleteFunc(p.candidates[h], func(c victimCandidate) bool { return c.task == t })
	h.stopping = append(h.stopping, t)
	h.tasks--
	if copies := p.cluster.copies[t.GetServiceId()]; copies != nil {
		copies[h]--
	}
}
