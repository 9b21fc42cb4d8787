package scheduler

import (
	"slices"
	"strings"
	"time"

	"github.com/muster/muster/internal/task/oneoff"
	"github.com/muster/muster/internal/task/order"
	"github.com/muster/muster/manager/orchestrator/slot"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	raftpb "github.com/muster/muster/proto/raft/v1"
	"github.com/muster/muster/proto/rollout"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/raftstore/state"
)

// unblocked filters the groups, removing each task that must not be placed yet. It returns the groups that have tasks
// left, and the changes that record why the removed tasks wait. Tasks wait before they are assigned to a node, so
// that they reserve no resources meanwhile.
func unblocked(s *state.State, groups []*group, now time.Time) (ready []*group, changes []*raftpb.Change, again time.Duration) {
	for _, g := range groups {
		svc, _ := s.Service(g.service)
		waits := gate(s, svc)
		g.tasks = slices.DeleteFunc(g.tasks, func(t *clusterpb.Task) bool {
			o := waits(t)
			if o.Text != "" {
				changes = append(changes, g.recordPendingReason(t, pendingReason{text: o.Text}, now)...)
			}
			return o.Text != ""
		})
		if len(g.tasks) > 0 {
			ready = append(ready, g)
		}
		if g.reasonDeferred {
			again = reasonInterval
		}
	}
	return ready, changes, again
}

// gate returns a function that checks whether a task of the service must wait regardless of the node. The function
// returns the obstacle: the service is blocked, a dependency is unmet, or another task has to stop first. If there is
// no obstacle, the result's text is empty.
func gate(s *state.State, svc *clusterpb.Service) func(*clusterpb.Task) Obstacle {
	awaited, excluded := order.ForTasks(svc, s), slot.Exclusion(svc, s.TasksOf(svc.GetId()), s.Node)
	writers := slices.DeleteFunc(oneoff.Of(s, svc), func(job *clusterpb.Service) bool { return !excludesSource(s, job, svc) })
	return func(t *clusterpb.Task) Obstacle {
		if len(writers) > 0 {
			return Obstacle{Cause: whypb.Cause_CAUSE_STARTING, Text: "waiting for the one-off job " + writers[0].GetSpec().GetName() + ", which writes to the same storage"}
		}
		if cause := slot.Blocked(svc, t); cause != "" {
			return Obstacle{Cause: whypb.Cause_CAUSE_BLOCKED, Text: cause}
		}
		if cause := escapesRehearsal(s, t); cause != "" {
			return Obstacle{Cause: whypb.Cause_CAUSE_REHEARSAL, Text: cause}
		}
		if cause := awaitedImage(s, t); cause != "" {
			return Obstacle{Cause: whypb.Cause_CAUSE_STARTING, Text: cause}
		}
		if unmet := awaited(t); unmet != "" && !isPartOfRollback(s, svc, t) {
			return Obstacle{Cause: whypb.Cause_CAUSE_DEPENDENCY, Text: unmet}
		}
		return Obstacle{Cause: whypb.Cause_CAUSE_STARTING, Text: excluded(t)}
	}
}

// isPartOfRollback reports whether a rollback needs the task, which then waits for no dependency. The rollout's state is
// not enough, because a stack's rollback starts no rollout if it only scales or recreates the service. The tasks of a
// later scale, node or job run wait as usual.
func isPartOfRollback(s *state.State, svc *clusterpb.Service, t *clusterpb.Task) bool {
	phase, updatedAt := svc.GetUpdate().GetState(), svc.GetUpdatedAt().AsTime()
	if rollout.IsRollback(phase) && !rollout.IsOver(phase) {
		return true
	}
	if n, ok := s.Node(t.GetSlotNodeId()); t.GetRun() != 0 || ok && n.GetCreatedAt().AsTime().After(updatedAt) {
		return false
	}
	owner, _ := state.Stack(s, stack.Of(svc.GetSpec()))
	revision := stack.Present(owner)
	return revision.GetRollbackTo() != 0 && revision.GetCreatedAt().AsTime().Equal(updatedAt) && svc.GetVersion() <= owner.GetVersion()
}

// mayUnblock reports whether the task's progress may satisfy a dependency of another service.
func mayUnblock(s *state.State, t *clusterpb.Task) bool {
	return t.GetStatus().GetState() >= lifecycle.Starting && len(s.Dependents(t.GetServiceName())) > 0
}

// excludesSource reports whether a one-off job is the single writer of its source's storage, and has not lost its node.
func excludesSource(s *state.State, job, source *clusterpb.Service) bool {
	for t := range s.TasksOf(job.GetId()) {
		if n, exists := s.Node(t.GetNodeId()); t.GetNodeId() != "" && (!exists || lifecycle.Down(n)) {
			return false
		}
	}
	exclusive := strings.Split(job.GetSpec().GetLabels()[oneoff.StorageLabel], "\n")
	return slices.ContainsFunc(spec.SingleWriterStorage(source.GetSpec()), func(name string) bool { return slices.Contains(exclusive, name) })
}
