package scheduler

import (
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/dependency"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/raftstore/state"
)

// unblocked removes from the groups the tasks that wait for a dependency. It returns the groups that
// have tasks left, and the changes that record why the removed tasks wait. Tasks wait for their
// dependencies before they are assigned to a node, so that they reserve no resources meanwhile.
func unblocked(s *state.State, groups []*group, now time.Time) (ready []*group, changes []*raftpb.Change, again time.Duration) {
	for _, g := range groups {
		svc, _ := s.Service(g.service)
		why := dependency.Unmet(svc.GetSpec(), s)
		if why == "" {
			ready = append(ready, g)
			continue
		}
		var replacements []*clusterpb.Task
		for _, t := range g.tasks {
			if dependency.Gates(t, s.Task) {
				changes = append(changes, g.recordPendingReason(t, why, now)...)
			} else {
				replacements = append(replacements, t)
			}
		}
		if g.tasks = replacements; len(replacements) > 0 {
			ready = append(ready, g)
		}
		if g.reasonDeferred {
			again = reasonInterval
		}
	}
	return ready, changes, again
}

// mayUnblock reports whether the task's progress may satisfy a dependency of another service.
func mayUnblock(s *state.State, t *clusterpb.Task) bool {
	return t.GetStatus().GetState() >= lifecycle.Starting && len(s.Dependents(t.GetServiceName())) > 0
}
