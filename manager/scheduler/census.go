package scheduler

import (
	"cmp"
	"maps"
	"time"

	"github.com/muster/muster/internal/dispatch/clustersize"
	"github.com/muster/muster/manager/control"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/raftstore/state"
)

// census summarizes the assigned tasks of one service.
type census struct {
	// copies counts the tasks that should run, by node ID.
	copies map[string]int
	// failed and held have the tasks that may count as a recent failure, or have an outgoing predecessor, by ID.
	failed, held map[string]*clusterpb.Task
}

// add counts a task if n is 1, and removes it if n is -1.
func (c *census) add(t *clusterpb.Task, n int) {
	var list map[string]*clusterpb.Task
	switch observed := t.GetStatus().GetState(); {
	case t.GetNodeId() == "":
	case lifecycle.IsFailure(observed):
		list = c.failed
	case lifecycle.Wanted(t):
		c.copies[t.GetNodeId()] += n
		if c.copies[t.GetNodeId()] == 0 {
			delete(c.copies, t.GetNodeId())
		}
		if t.GetHold() {
			list = c.held
		}
	}
	delete(list, t.GetId())
	if list != nil && n > 0 {
		list[t.GetId()] = t
	}
}

// prune drops the failed and held tasks that can no longer affect a placement.
func (c *census) prune(s *state.State, now time.Time) {
	maps.DeleteFunc(c.failed, func(_ string, t *clusterpb.Task) bool {
		return lifecycle.Asked(t) || now.Sub(t.GetStatus().GetAppliedAt().AsTime()) > failureWindow
	})
	maps.DeleteFunc(c.held, func(_ string, t *clusterpb.Task) bool {
		old, ok := s.Task(t.GetPredecessor())
		return !ok || !lifecycle.Wanted(old)
	})
}

// censusCache keeps the censuses of large services up to date, so that placing one task does not visit all others. The
// zero value is empty.
type censusCache struct {
	state    *state.State
	services map[string]*census
}

// of returns the census of a service. It uses the cache only if s is the state that was last observed.
func (cc *censusCache) of(s *state.State, service string, now time.Time) *census {
	c := cc.services[service]
	if c == nil || s != cc.state {
		c = &census{copies: make(map[string]int), failed: make(map[string]*clusterpb.Task), held: make(map[string]*clusterpb.Task)}
		assigned := 0
		for t := range s.TasksOf(service) {
			if t.GetNodeId() != "" {
				c.add(t, 1)
				assigned++
			}
		}
		if _, exists := s.Service(service); exists && s == cc.state && assigned > clustersize.SmallPlan {
			cc.services[service] = c
		}
	}
	c.prune(s, now)
	return c
}

// observe implements control.Controller.Observe.
func (cc *censusCache) observe(d control.Delta) {
	if cc.state != d.Before {
		cc.services = make(map[string]*census)
	}
	cc.state = d.After
	for _, t := range d.Tasks {
		if c := cc.services[cmp.Or(t.After, t.Before).GetServiceId()]; c != nil {
			c.add(t.Before, -1)
			c.add(t.After, 1)
		}
	}
	for ref := range d.Refs {
		if ref.Kind != state.KindService {
			continue
		}
		if _, exists := d.After.Service(ref.ID); !exists {
			delete(cc.services, ref.ID)
		}
	}
}
