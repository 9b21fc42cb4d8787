package scheduler

import (
	"math"
	"slices"

	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/raftstore/state"
)

// exempt is the budget of a service that is never preempted. Even a task with zero cost exceeds this budget.
const exempt = -1

// cost returns the number of replicas that become unavailable if the task is preempted: 0 or 1.
func cost(t *clusterpb.Task) int {
	if lifecycle.Serving(t) {
		return 1
	}
	return 0
}

// budget returns how many more replicas of a service may be made unavailable by preemption.
func (p *preemption) budget(service string) int {
	left, known := p.budgets[service]
	if !known {
		left = budgetLeft(p.state, service)
		p.budgets[service] = left
	}
	return left
}

// budgetLeft returns the remaining preemption budget of a service. Every unavailable replica counts against the budget,
// regardless of the cause, because the budget protects availability for clients.
func budgetLeft(s *state.State, service string) int {
	svc, _ := s.Service(service)
	budget, limited := spec.PreemptionBudget(svc.GetSpec())
	switch {
	case !limited:
		return math.MaxInt
	case budget == 0:
		return exempt
	}
	available := func(t *clusterpb.Task) bool {
		n, _ := s.Node(t.GetNodeId())
		return lifecycle.TakesConnections(t, n) && !rollout.IsOnTrial(svc, t)
	}
	left := int(budget)
	for _, sl := range slot.Group(s.TasksOf(service)) {
		awaited := len(sl.Wanted()) > 0 || sl.Newest().GetPreemptedBy() != "" // a preempted task is about to be replaced
		if awaited && !slices.ContainsFunc(sl.Tasks, available) {
			left--
		}
	}
	return max(0, left)
}

// affordable filters the tasks in order. For each service, it keeps only as many tasks as the service's preemption
// budget allows.
func (p *preemption) affordable(tasks []*clusterpb.Task) (within []*clusterpb.Task) {
	spent := make(map[string]int)
	for _, t := range tasks {
		service := t.GetServiceId()
		if spent[service] += cost(t); spent[service] <= p.budget(service) {
			within = append(within, t)
		}
	}
	return within
}

// describeBudgetLimit returns a message if a preemption budget prevents a task of the group from preempting on a node,
// and "" otherwise. The message names the service that the budget protects.
func (p *preemption) describeBudgetLimit(g *group, h *host) string {
	victims, _ := g.blockingTasks(h, p.candidatesOn(h, g.priority-1))
	within := p.affordable(victims)
	for _, v := range victims {
		if !slices.Contains(within, v) {
			return v.GetServiceName() + " is protected by its preemption budget"
		}
	}
	return ""
}

// restoresBudget reports whether the task is serving and its service has a preemption budget above 0. Such a task
// counts as an available replica, which may allow another task of the service to be preempted.
func restoresBudget(s *state.State, t *clusterpb.Task) bool {
	if !lifecycle.Serving(t) {
		return false
	}
	svc, _ := s.Service(t.GetServiceId())
	return svc.GetSpec().GetPreemptionBudget() > 0
}
