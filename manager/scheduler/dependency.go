package scheduler

import (
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// unblocked returns the groups whose services have all that they depend on, and the
// changes that tell the tasks of the others what they wait for. Waiting here, before
// a task has a node, covers every task whoever created it, and reserves nothing.
func unblocked(s *state.State, groups []*group, now time.Time) (ready []*group, changes []*raftpb.Change, again time.Duration) {
	for _, g := range groups {
		svc, _ := s.Service(g.service)
		why := dependency.Unmet(svc.GetSpec(), s)
		if why == "" {
			ready = append(ready, g)
			continue
		}
		for _, t := range g.tasks {
			changes = append(changes, g.postpone(t, why, now)...)
		}
		if g.unsettled {
			again = settle
		}
	}
	return ready, changes, again
}

// mayUnblock reports whether the task's progress may be what other services wait for.
func mayUnblock(s *state.State, t *clusterpb.Task) bool {
	return t.GetStatus().GetState() >= lifecycle.Starting && len(s.Dependents(t.GetServiceName())) > 0
}
